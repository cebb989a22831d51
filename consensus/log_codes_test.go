package consensus_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// TestLogLinesHaveCodes checks that every statement in production code that can log at WARN or ERROR passes a
// reason code as its first attribute. The tests of package reason check that every code is in the catalogue,
// which picket explain prints, and that no code is written as a string.
func TestLogLinesHaveCodes(t *testing.T) {
	checked := 0
	for _, f := range sourceFiles(t) {
		if f.isTest || testOnlyPackages[f.dir] != "" || isWithin(f.dir, []string{"integration", "cmd/picket-lab", "packaging"}) {
			continue
		}
		n, missing := uncodedLogCalls(f.ast)
		checked += n
		for _, call := range missing {
			t.Errorf(`%s: %s can log at WARN or ERROR without a reason code: pass "code", reason.X after the message`,
				f.fset.Position(call.Pos()), types.ExprString(call.Fun))
		}
	}
	if checked < 150 {
		t.Errorf("only %d log statements were found, so the scan is probably broken", checked)
	}
}

func TestUncodedLogCalls(t *testing.T) {
	for statements, want := range map[string]int{
		`log.Warn("m", "code", reason.LoopLate, "err", err)`:      0,
		`log.Error("m", "code", why.Code)`:                        0,
		`log.Info("m"); _ = err.Error(); http.Error(w, "m", 500)`: 0,
		`log.Warn("m")`:                                            1,
		`x.anyName.Error("m", "err", err)`:                         1,
		`slog.WarnContext(ctx, "m", "err", err)`:                   1,
		`log.Warn("m", "code", "LOOP_LATE")`:                       1,
		`log.Warn("m", "code", exitStatus)`:                        1,
		`log.Log(ctx, level, "m")`:                                 1,
		`log.Log(ctx, slog.LevelDebug, "m")`:                       0,
		`log.LogAttrs(ctx, slog.LevelError, "m")`:                  1,
		`slog.NewLogLogger(h, slog.LevelWarn)`:                     1,
		`slog.NewLogLogger(h, slog.LevelDebug)`:                    0,
		`slog.SetLogLoggerLevel(slog.LevelError)`:                  1,
		`slog.SetDefault(log)`:                                     1,
		`slog.SetDefault(log.With("code", reason.LibraryMessage))`: 0,
		`r := slog.NewRecord(now, slog.LevelWarn, "m", 0)`:         1,

		`r := slog.NewRecord(now, slog.LevelWarn, "m", 0); r.Add("code", reason.LoopLate)`: 0,
	} {
		f, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() { "+statements+" }", 0)
		if err != nil {
			t.Fatal(err)
		}
		if _, missing := uncodedLogCalls(f); len(missing) != want {
			t.Errorf("%s: %d calls were reported, want %d", statements, len(missing), want)
		}
	}
}

// uncodedLogCalls returns the number of calls in f that can log at WARN or ERROR, and those among them that have no
// reason code. It has no type information, so it treats every call of a method with the name of a logging method as a
// log call unless the call is a known exception.
func uncodedLogCalls(f *ast.File) (total int, missing []*ast.CallExpr) {
	ast.Inspect(f, func(n ast.Node) bool {
		receiver, method, call := methodCall(n)
		if call == nil || len(call.Args) == 0 {
			return true
		}
		args, coded := call.Args, false
		switch {
		case receiver == "http" && method == "Error":
			return true
		case method == "Warn" && (receiver == "e" || receiver == "r.e") && len(args) >= 3:
			return true // a warning about an entry of the cluster configuration
		case method == "Warn", method == "Error":
			coded = hasCodeAt(args, 1)
		case method == "WarnContext", method == "ErrorContext":
			coded = hasCodeAt(args, 2)
		case (method == "Log" || method == "LogAttrs") && len(args) >= 3 && !strings.HasPrefix(types.ExprString(args[0]), "hclog."):
			coded = isBelowWarn(args[1]) || hasCodeAt(args, 3) || hasCodedCall(call.Fun, "With")
		case method == "NewLogLogger", method == "SetLogLoggerLevel":
			coded = isBelowWarn(args[len(args)-1])
		case method == "SetDefault" && receiver == "slog":
			coded = hasCodedCall(args[0], "With")
		case method == "NewRecord" && receiver == "slog":
			coded = isBelowWarn(args[1]) || types.ExprString(args[1]) == "r.Level" || hasCodedCall(f, "Add")
		default:
			return true
		}
		if total++; !coded {
			missing = append(missing, call)
		}
		return true
	})
	return total, missing
}

// methodCall splits a call of the form receiver.method(...). It returns a nil call for any other node.
func methodCall(n ast.Node) (receiver, method string, call *ast.CallExpr) {
	if call, ok := n.(*ast.CallExpr); ok {
		if s, ok := call.Fun.(*ast.SelectorExpr); ok {
			return types.ExprString(s.X), s.Sel.Name, call
		}
	}
	return "", "", nil
}

// hasCodeAt reports whether args[i] is the key "code" and the next argument is a constant of package reason or the code
// of a reason.Reason.
func hasCodeAt(args []ast.Expr, i int) bool {
	if i+1 >= len(args) || types.ExprString(args[i]) != `"code"` {
		return false
	}
	value := types.ExprString(args[i+1])
	return strings.HasPrefix(value, "reason.") || strings.HasSuffix(value, ".Code") || value == "reasonCode"
}

// hasCodedCall reports whether n contains a call of the named method whose first attribute is a reason code.
func hasCodedCall(n ast.Node, name string) (found bool) {
	ast.Inspect(n, func(n ast.Node) bool {
		_, method, call := methodCall(n)
		found = found || method == name && hasCodeAt(call.Args, 0)
		return !found
	})
	return found
}

func isBelowWarn(level ast.Expr) bool {
	return slices.Contains([]string{"slog.LevelDebug", "slog.LevelInfo"}, types.ExprString(level))
}
