package dashboard

import (
	"html/template"

	"oneeffect/internal/tasks"
	"oneeffect/internal/ui/diagram"
)

// timeline is a task's sequence diagram, as a picture and as a list of arrows for a narrow window.
type timeline struct {
	diagram.Diagram
	SVG template.HTML
}

func drawTimeline(t tasks.Timeline) *timeline {
	d := diagram.Of(t)
	return &timeline{d, template.HTML(diagram.SVG(d))} //nolint:gosec // the SVG escapes all input (diagram/G3)
}

// arrowClass returns the CSS classes that an arrow has in the SVG sequence diagram.
func arrowClass(a diagram.Arrow) string {
	class := "mark-" + string(a.Mark)
	switch {
	case a.Number == 0:
		return class + " remark"
	case a.Inferred:
		return class + " inferred"
	case a.Reply:
		return class + " reply"
	}
	return class
}
