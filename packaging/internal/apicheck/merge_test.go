//go:build integration

package apicheck

import (
	"go/constant"
	"go/token"
	"go/types"
	"strings"
)

// The names in a merged package begin with one of these marks, because the first letter decides whether a name is
// exported. The marks are removed from messages.
const (
	exportedMark   = "X·"
	unexportedMark = "x·"
)

// merge copies all declarations of an API into a single package, under names that include their directories.
//
// Apidiff follows aliases within one package, but identifies the types of other packages by name. On separate packages
// it would reject a type that moves behind an alias, as well as every use of a renamed type by another package. It
// would also overlook changes to an internal type that a covered package exposes.
func merge(a api) *types.Package {
	m := merger{api: a, pkg: types.NewPackage(a.module, "merged"), copies: map[types.Type]types.Type{}}
	var reasonCode types.Type
	if p := a.packages["consensus/reason"]; p != nil && p.Scope().Lookup("Code") != nil {
		reasonCode = p.Scope().Lookup("Code").Type()
	}
	for _, p := range a.packages {
		for _, name := range p.Scope().Names() {
			obj := p.Scope().Lookup(name)
			if !obj.Exported() {
				continue
			}
			name, typ := m.mergedName(obj), m.copyType(obj.Type())
			switch obj := obj.(type) {
			case *types.Const:
				// Reason codes are stored and appear in JSON output. The values of other constants are not compared.
				value := constant.MakeString("")
				if reasonCode != nil && types.Identical(obj.Type(), reasonCode) {
					value = obj.Val()
				}
				m.pkg.Scope().Insert(types.NewConst(token.NoPos, m.pkg, name, typ, value))
			case *types.Var:
				m.pkg.Scope().Insert(types.NewVar(token.NoPos, m.pkg, name, typ))
			case *types.Func:
				m.pkg.Scope().Insert(types.NewFunc(token.NoPos, m.pkg, name, typ.(*types.Signature)))
			case *types.TypeName:
				m.pkg.Scope().Insert(typ.(interface{ Obj() *types.TypeName }).Obj())
			}
		}
	}
	return m.pkg
}

// A merger copies types into a merged package.
type merger struct {
	api
	pkg    *types.Package
	copies map[types.Type]types.Type // the copies of defined types, aliases and type parameters
}

// owns reports whether obj is declared in the module.
func (m merger) owns(obj types.Object) bool {
	return obj.Pkg() != nil && strings.HasPrefix(obj.Pkg().Path()+"/", m.module+"/")
}

// mergedName returns the name of obj in the merged package. It is exported only if programs may refer to obj
// directly.
func (m merger) mergedName(obj types.Object) string {
	dir, mark := m.dir(obj.Pkg().Path()), unexportedMark
	if obj.Exported() && m.packages[dir] != nil {
		mark = exportedMark
	}
	return mark + dir + "." + obj.Name()
}

// copyType returns a copy of t that refers to the merged package instead of the packages of the module.
func (m merger) copyType(t types.Type) types.Type {
	if c, ok := m.copies[t]; ok {
		return c
	}
	switch t := t.(type) {
	case *types.Alias:
		return m.copyAlias(t)
	case *types.Named:
		return m.copyNamed(t)
	case *types.Pointer:
		return types.NewPointer(m.copyType(t.Elem()))
	case *types.Slice:
		return types.NewSlice(m.copyType(t.Elem()))
	case *types.Array:
		return types.NewArray(m.copyType(t.Elem()), t.Len())
	case *types.Map:
		return types.NewMap(m.copyType(t.Key()), m.copyType(t.Elem()))
	case *types.Chan:
		return types.NewChan(t.Dir(), m.copyType(t.Elem()))
	case *types.Signature:
		return m.copySignature(t)
	case *types.Struct:
		var fields []*types.Var
		var tags []string
		for i := range t.NumFields() {
			f := t.Field(i)
			fields = append(fields, types.NewField(token.NoPos, m.pkg, f.Name(), m.copyType(f.Type()), f.Embedded()))
			tags = append(tags, t.Tag(i))
		}
		return types.NewStruct(fields, tags)
	case *types.Interface:
		var methods []*types.Func
		var embedded []types.Type
		for f := range t.ExplicitMethods() {
			methods = append(methods, m.copyMethod(f))
		}
		for e := range t.EmbeddedTypes() {
			embedded = append(embedded, m.copyType(e))
		}
		return types.NewInterfaceType(methods, embedded)
	case *types.Union:
		var terms []*types.Term
		for term := range t.Terms() {
			terms = append(terms, types.NewTerm(term.Tilde(), m.copyType(term.Type())))
		}
		return types.NewUnion(terms)
	}
	return t // a basic type
}

func (m merger) copyAlias(t *types.Alias) types.Type {
	if !m.owns(t.Obj()) || t.Origin() != t {
		return m.copyType(types.Unalias(t))
	}
	rhs, params := t.Rhs(), t.TypeParams()
	if origin := renamedGeneric(t); origin != nil {
		rhs, params = origin, nil // Apidiff does not match a generic type with a generic alias.
	}
	copied := m.copyTypeParams(params)
	c := types.NewAlias(types.NewTypeName(token.NoPos, m.pkg, m.mergedName(t.Obj()), nil), m.copyType(rhs))
	c.SetTypeParams(copied)
	m.copies[t] = c
	return c
}

// renamedGeneric returns New if t is declared as "type Old[T C] = New[T]" with the constraints of New, or else nil.
func renamedGeneric(t *types.Alias) *types.Named {
	target, ok := types.Unalias(t).(*types.Named)
	if !ok || t.TypeParams().Len() == 0 || t.TypeParams().Len() != target.TypeArgs().Len() {
		return nil
	}
	for p := range t.TypeParams().TypeParams() {
		i := p.Index()
		if target.TypeArgs().At(i) != p || !types.Identical(p.Constraint(), target.TypeParams().At(i).Constraint()) {
			return nil
		}
	}
	return target.Origin()
}

func (m merger) copyNamed(t *types.Named) types.Type {
	if t.Origin() != t {
		var args []types.Type
		for arg := range t.TypeArgs().Types() {
			args = append(args, m.copyType(arg))
		}
		c, _ := types.Instantiate(nil, m.copyType(t.Origin()), args, false) // cannot fail without validation
		return c
	}
	// Generic types of other modules are copied as well, because apidiff ignores the type arguments of foreign types.
	if !m.owns(t.Obj()) && t.TypeParams().Len() == 0 {
		return t
	}
	c := types.NewNamed(types.NewTypeName(token.NoPos, m.pkg, m.mergedName(t.Obj()), nil), nil, nil)
	m.copies[t] = c // Record the copy first, because its parts may refer to it.
	c.SetTypeParams(m.copyTypeParams(t.TypeParams()))
	c.SetUnderlying(m.copyType(t.Underlying()))
	for f := range t.Methods() {
		c.AddMethod(m.copyMethod(f))
	}
	return c
}

func (m merger) copyMethod(f *types.Func) *types.Func {
	name := f.Name()
	if !f.Exported() {
		name = m.mergedName(f) // Unexported methods of different packages must remain distinct.
	}
	return types.NewFunc(token.NoPos, m.pkg, name, m.copySignature(f.Signature()))
}

func (m merger) copySignature(s *types.Signature) *types.Signature {
	recvParams, params := m.copyTypeParams(s.RecvTypeParams()), m.copyTypeParams(s.TypeParams())
	var recv *types.Var
	if s.Recv() != nil {
		// The receiver of a method of an unnamed interface is that interface. NewInterfaceType sets it.
		if _, unnamed := s.Recv().Type().(*types.Interface); !unnamed {
			recv = types.NewParam(token.NoPos, m.pkg, "", m.copyType(s.Recv().Type()))
		}
	}
	return types.NewSignatureType(recv, recvParams, params, m.copyTuple(s.Params()), m.copyTuple(s.Results()), s.Variadic())
}

func (m merger) copyTuple(t *types.Tuple) *types.Tuple {
	var vars []*types.Var
	for v := range t.Variables() {
		vars = append(vars, types.NewParam(token.NoPos, m.pkg, "", m.copyType(v.Type())))
	}
	return types.NewTuple(vars...)
}

func (m merger) copyTypeParams(list *types.TypeParamList) []*types.TypeParam {
	var params []*types.TypeParam
	for p := range list.TypeParams() {
		c := types.NewTypeParam(types.NewTypeName(token.NoPos, m.pkg, p.Obj().Name(), nil), nil)
		m.copies[p] = c
		params = append(params, c)
	}
	for i, c := range params { // A constraint may refer to any parameter of the list.
		c.SetConstraint(m.copyType(list.At(i).Constraint()))
	}
	return params
}
