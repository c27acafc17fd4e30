package dashboard

// sourceTabs is the data of the template "source-tabs", which links the pages of one source.
type sourceTabs struct {
	Source  string
	Current string // the path of the page
}

// Tabs returns the links between the pages of the searched source.
func (p searchPage) Tabs() sourceTabs { return sourceTabs{p.Source.Name(), sourceTasksPath} }
