package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"slices"
)

// checkStatements reports statements that assign several values, conditions that mix && and || without brackets,
// and calls of store.As with an anonymous interface.
func checkStatements(dir string) ([]string, error) {
	code, _, err := readTree(dir)
	if err != nil {
		return nil, err
	}
	var findings []string
	positions := token.NewFileSet()
	for _, file := range slices.Sorted(maps.Keys(code)) {
		parsed, err := parser.ParseFile(positions, file, code[file], parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		headers := map[ast.Node]bool{} // The header of an if or a for has room for one statement only.
		for node := range ast.Preorder(parsed) {
			switch node := node.(type) {
			case *ast.IfStmt:
				headers[node.Init] = true
			case *ast.ForStmt:
				headers[node.Init] = true
				headers[node.Post] = true
			}
			if remedy := remedyFor(node); remedy != "" && !headers[node] {
				findings = append(findings, fmt.Sprintf("%s:%d: %s", file, positions.Position(node.Pos()).Line, remedy))
			}
		}
	}
	return findings, nil
}

// remedyFor says how to rewrite a node that breaks a rule. It returns "" for every other node.
func remedyFor(node ast.Node) string {
	switch node := node.(type) {
	case *ast.AssignStmt:
		if len(node.Rhs) > 1 && !isSwap(node) {
			return "assign each value in a statement of its own"
		}
	case *ast.ValueSpec:
		if len(node.Values) > 1 {
			return "declare each value on a line of its own"
		}
	case *ast.BinaryExpr:
		if node.Op == token.LOR && (isAnd(node.X) || isAnd(node.Y)) {
			return "give the && part of this condition brackets or a name"
		}
	case *ast.IndexExpr:
		_, anonymous := node.Index.(*ast.InterfaceType)
		if anonymous && types.ExprString(node.X) == "store.As" {
			return "name this interface in package store"
		}
	}
	return ""
}

// isSwap reports whether both sides of an assignment list the same expressions.
func isSwap(a *ast.AssignStmt) bool { return slices.Equal(sortedTexts(a.Lhs), sortedTexts(a.Rhs)) }

func sortedTexts(expressions []ast.Expr) (texts []string) {
	for _, e := range expressions {
		texts = append(texts, types.ExprString(e))
	}
	slices.Sort(texts)
	return texts
}

func isAnd(e ast.Expr) bool {
	binary, ok := e.(*ast.BinaryExpr)
	return ok && binary.Op == token.LAND
}
