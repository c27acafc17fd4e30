package claim_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"oneeffect/internal/core/claim"
)

// Operators read stored claims in Cosmos DB, so every field of a stored claim must have a comment in the source.
func TestDocument_EveryFieldHasAComment(t *testing.T) {
	comments := map[string]map[string]bool{} // by package, then by Type.Field
	seen := map[reflect.Type]bool{}
	var visit func(reflect.Type)
	visit = func(typ reflect.Type) {
		if kind := typ.Kind(); kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map {
			visit(typ.Elem())
			return
		}
		if claimType := reflect.TypeFor[claim.Claim](); typ.ConvertibleTo(claimType) {
			typ = claimType // Document embeds it under another name
		}
		dir, own := strings.CutPrefix(typ.PkgPath(), "oneeffect/")
		if typ.Kind() != reflect.Struct || !own && typ.Name() != "" || seen[typ] {
			return
		}
		seen[typ] = true
		if comments[dir] == nil {
			comments[dir] = commentedFields(t, filepath.Join("..", "..", "..", dir))
		}
		for field := range typ.Fields() {
			if !comments[dir][typ.Name()+"."+field.Name] {
				t.Errorf("%s.%s is stored in a claim, and has no comment of its own", typ, field.Name)
			}
			visit(field.Type)
		}
	}
	visit(reflect.TypeFor[claim.Document]())
	visit(reflect.TypeFor[claim.Claim]())
	if comments["internal/core/journal"] == nil {
		t.Error("the journal's types were not reached")
	}
}

// commentedFields returns the struct fields of a package, as Type.Field, that have a comment above or beside them.
func commentedFields(t *testing.T, dir string) map[string]bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	commented := map[string]bool{}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			spec, ok := node.(*ast.TypeSpec)
			if !ok {
				continue
			}
			if declared, ok := spec.Type.(*ast.StructType); ok {
				for _, field := range declared.Fields.List {
					for _, name := range fieldNames(field) {
						commented[spec.Name.Name+"."+name.Name] = field.Doc.Text()+field.Comment.Text() != ""
					}
				}
			}
		}
	}
	return commented
}

// fieldNames returns the names that a field declares. An embedded field is named after its type.
func fieldNames(field *ast.Field) []*ast.Ident {
	if len(field.Names) > 0 {
		return field.Names
	}
	var last *ast.Ident
	for node := range ast.Preorder(field.Type) {
		if name, ok := node.(*ast.Ident); ok {
			last = name
		}
	}
	return []*ast.Ident{last}
}
