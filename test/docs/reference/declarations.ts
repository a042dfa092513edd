/**
 * Reads the public declarations of the package's entry points. TypeDoc cannot: it needs the compiler API that
 * TypeScript 7 no longer has. With `isolatedDeclarations`, every public signature is written out in the source.
 */
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { parseSync, type Comment, type Node } from 'oxc-parser'
import { nameOf, SOURCES } from './source.ts'

export type Declaration = {
  readonly name: string
  readonly module: Module
  readonly node: Node
  /** Where the statement starts, which is where its doc comment ends. */
  readonly start: number
}

type Origin = { readonly path: string; readonly name: string }

export type Module = {
  readonly path: string
  readonly text: string
  readonly comments: readonly Comment[]
  readonly declared: Map<string, Declaration>
  readonly imported: Map<string, Origin>
  readonly exported: Map<string, Origin>
  /** The paths in `export *`. */
  readonly stars: string[]
}

const modules = new Map<string, Module>()

function moduleAt(path: string): Module {
  const known = modules.get(path)
  if (known !== undefined) return known
  const { text } = SOURCES.find((file) => file.path === path) ?? assert.fail(`${path} is not a source file`)
  const { program, comments } = parseSync(path, text)
  const module: Module = {
    path,
    text,
    comments,
    declared: new Map(),
    imported: new Map(),
    exported: new Map(),
    stars: [],
  }
  for (const statement of program.body) readStatement(module, statement)
  modules.set(path, module)
  return module
}

function readStatement(module: Module, statement: Node): void {
  const source = 'source' in statement && statement.source?.type === 'Literal' ? String(statement.source.value) : ''
  // Types of other packages are not ours to export.
  if (source !== '' && !source.startsWith('.')) return
  const path = source === '' ? module.path : join(dirname(module.path), source)
  if (statement.type === 'ExportAllDeclaration') module.stars.push(path)
  if (statement.type === 'ImportDeclaration')
    for (const one of statement.specifiers)
      if (one.type === 'ImportSpecifier')
        module.imported.set(one.local.name, { path, name: nameOf(one.imported) ?? '' })
  const isExport = statement.type === 'ExportNamedDeclaration'
  for (const { local, exported } of isExport ? statement.specifiers : [])
    module.exported.set(nameOf(exported) ?? '', { path, name: nameOf(local) ?? '' })
  const declaration = isExport ? statement.declaration : statement
  for (const node of declaration?.type === 'VariableDeclaration' ? declaration.declarations : [declaration]) {
    const name = node !== null && 'id' in node ? nameOf(node.id) : undefined
    // Of an overloaded function, the first signature stands for all.
    if (node === null || name === undefined || module.declared.has(name)) continue
    module.declared.set(name, { name, module, node, start: statement.start })
    if (isExport) module.exported.set(name, { path, name })
  }
}

/** Returns what a name means at the top level of a module, or undefined for a global such as `Promise`. */
export function resolve(module: Module, name: string): Declaration | undefined {
  const origin = module.imported.get(name)
  return origin === undefined ? module.declared.get(name) : exportOf(origin.path, origin.name)
}

function exportOf(path: string, name: string): Declaration | undefined {
  const module = moduleAt(path)
  const origin = module.exported.get(name)
  if (origin === undefined) return module.stars.map((star) => exportOf(star, name)).find((found) => found !== undefined)
  return origin.path === path ? resolve(module, origin.name) : exportOf(origin.path, origin.name)
}

/** Returns a module's exports by their exported names. */
export function exportsOf(path: string): ReadonlyMap<string, Declaration> {
  const { exported, stars } = moduleAt(path)
  const own = Array.from(exported.keys(), (name) => {
    return [name, exportOf(path, name) ?? assert.fail(`${path} exports ${name}, which is not declared`)] as const
  })
  return new Map([...stars.flatMap((star) => Array.from(exportsOf(star))), ...own])
}

/** Whether a member is private, or is tagged `@internal` because only Skein's own commands and tests use it. */
function isHidden(module: Module, node: Node): boolean {
  return (
    'key' in node && (node.key?.type === 'PrivateIdentifier' || docBefore(module, node.start).includes('@internal'))
  )
}

/** Returns a node and its descendants as a `.d.ts` file would have them: without bodies, values and private members. */
function signatureNodes(module: Module, value: unknown): Node[] {
  if (typeof value !== 'object' || value === null) return []
  const below = (part: unknown): Node[] => signatureNodes(module, part)
  if (!('type' in value)) return Object.values(value).flatMap(below)
  const node = value as Node
  if (node.type === 'BlockStatement' || isHidden(module, node)) return []
  if (node.type === 'AssignmentPattern') return below(node.left)
  if (node.type === 'VariableDeclarator' && node.id.typeAnnotation) return below(node.id)
  return [node, ...Object.values(node).flatMap(below)]
}

/** Returns the declarations that a part of a declaration mentions, including values after `typeof`. */
export function mentionedBy({ module, node }: Declaration, part: Node = node): readonly Declaration[] {
  const parameters = signatureNodes(module, node).flatMap((one) =>
    one.type === 'TSTypeParameter' ? [one.name.name] : [],
  )
  const names = signatureNodes(module, part).map((one) => {
    if (one.type === 'TSTypeReference') return nameOf(one.typeName)
    if (one.type === 'TSInterfaceHeritage') return nameOf(one.expression)
    return one.type === 'TSTypeQuery' ? nameOf(one.exprName) : undefined
  })
  return [...new Set(names)].flatMap((name) =>
    name === undefined || parameters.includes(name) ? [] : (resolve(module, name) ?? []),
  )
}

export const isType = ({ node }: Declaration): boolean =>
  ['TSInterfaceDeclaration', 'TSTypeAliasDeclaration', 'ClassDeclaration'].includes(node.type)

/** Returns a module's exports, and everything that their signatures mention, directly or not. */
export function reachableFrom(path: string): ReadonlySet<Declaration> {
  const found = new Set(exportsOf(path).values())
  for (const declaration of found) for (const mentioned of mentionedBy(declaration)) found.add(mentioned)
  return found
}

/** Returns the doc comment that ends where a statement or member starts, without its asterisks. Empty if there is none. */
export function docBefore({ text, comments }: Module, start: number): string {
  const comment = comments.findLast(({ end }) => end <= start)
  if (comment?.type !== 'Block' || !comment.value.startsWith('*')) return ''
  if (!/^ *\n? *$/.test(text.slice(comment.end, start))) return ''
  return comment.value.replaceAll(/^ *\* ?/gm, '').trim()
}

export type ApiMember = {
  /** The path from the declaration, such as `buckets.create`. */
  readonly name: string
  readonly node: Node
  /** Its own members, if it is a property with an object type. */
  readonly members: readonly ApiMember[]
}

/** Returns the object types that make up a declaration. The variants of a union are not among them. */
export function bodiesOf(node: Node | null | undefined): readonly Node[] {
  if (node?.type === 'TSInterfaceDeclaration' || node?.type === 'ClassDeclaration') return [node.body]
  if (node?.type === 'TSTypeAliasDeclaration' || node?.type === 'TSTypeAnnotation') return bodiesOf(node.typeAnnotation)
  if (node?.type === 'TSPropertySignature') return bodiesOf(node.typeAnnotation)
  if (node?.type === 'VariableDeclarator') return bodiesOf(node.id.typeAnnotation)
  if (node?.type === 'TSIntersectionType') return node.types.flatMap(bodiesOf)
  if (node?.type === 'TSTypeReference' && nameOf(node.typeName) === 'Readonly')
    return bodiesOf(node.typeArguments?.params[0])
  return node?.type === 'TSTypeLiteral' ? [node] : []
}

/** Returns the public properties and methods. Each overload is a member of its own. */
export function apiMembersOf(module: Module, parent: Node, path = ''): readonly ApiMember[] {
  const nodes = bodiesOf(parent).flatMap((body): readonly Node[] => {
    if (body.type === 'TSTypeLiteral') return body.members
    return body.type === 'TSInterfaceBody' || body.type === 'ClassBody' ? body.body : []
  })
  return nodes.flatMap((node) => {
    if (!('key' in node) || node.key === null || isHidden(module, node)) return []
    const key = module.text.slice(node.key.start, node.key.end).replaceAll("'", '')
    const name = path + ('computed' in node && node.computed ? `[${key}]` : key)
    return { name, node, members: apiMembersOf(module, node, `${name}.`) }
  })
}

/** Returns the members with all their own members, parents first. */
export const flatten = (members: readonly ApiMember[]): readonly ApiMember[] =>
  members.flatMap((member) => [member, ...flatten(member.members)])
