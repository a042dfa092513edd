/** Reads what the compiled code does not expose: doc comments, private constants and call sites. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseSync, type Node } from 'oxc-parser'
import { isTest, repository } from '../../architecture/sources.ts'

export type SourceFile = { readonly path: string; readonly text: string }

/** Every source file of the product, without tests. */
export const SOURCES: readonly SourceFile[] = readdirSync(join(repository(), 'src'), {
  recursive: true,
  encoding: 'utf8',
})
  .map((name) => `src/${name}`)
  .filter((path) => path.endsWith('.ts') && !isTest(path))
  .sort()
  .map((path) => ({ path, text: readFileSync(join(repository(), path), 'utf8') }))

/** Returns a node and all its descendants, parents first. */
export function descendants(value: unknown): Node[] {
  if (typeof value !== 'object' || value === null) return []
  const below = Object.values(value).flatMap(descendants)
  return 'type' in value ? [value as Node, ...below] : below
}

export const nodesOf = ({ path, text }: SourceFile): Node[] => descendants(parseSync(path, text).program)

export const nameOf = (node: Node | null | undefined): string | undefined =>
  node?.type === 'Identifier' ? node.name : undefined

/** Returns the only top-level constant or type of this name whose file's path starts with `where`. */
function declaration(where: string, name: string): { readonly file: SourceFile; readonly value: Node } {
  const declares = new RegExp(`^(?:export )?(?:const|type) ${name}\\b`, 'm')
  const [file, ...others] = SOURCES.filter(({ path, text }) => path.startsWith(`src/${where}`) && declares.test(text))
  assert.ok(file !== undefined && others.length === 0, `src/${where} must declare ${name} exactly once`)
  for (const node of nodesOf(file)) {
    if (node.type === 'VariableDeclarator' && nameOf(node.id) === name && node.init) return { file, value: node.init }
    if (node.type === 'TSTypeAliasDeclaration' && node.id.name === name) return { file, value: node.typeAnnotation }
  }
  return assert.fail(`${file.path} does not declare ${name}`)
}

/** Returns the value of a numeric constant. */
export function constant(where: string, name: string): number {
  const evaluate = (node: Node): number => {
    if (node.type === 'Literal' && typeof node.value === 'number') return node.value
    if (node.type === 'BinaryExpression' && node.operator === '*') return evaluate(node.left) * evaluate(node.right)
    if (node.type === 'BinaryExpression' && node.operator === '**') return evaluate(node.left) ** evaluate(node.right)
    return assert.fail(`${name} is not a product of number literals`)
  }
  return evaluate(declaration(where, name).value)
}

export type Member = {
  readonly name: string
  /** The first paragraph of the doc comment, on one line. Empty if there is none. */
  readonly doc: string
  readonly type: string
  readonly isOptional: boolean
}

/** Returns the properties of an object type or an object literal. */
export function membersOf(where: string, name: string): readonly Member[] {
  const { file, value } = declaration(where, name)
  const { comments } = parseSync(file.path, file.text)
  const object = descendants(value).find((node) => node.type === 'TSTypeLiteral' || node.type === 'ObjectExpression')
  assert.ok(object !== undefined, `${name} is not an object`)
  const members: readonly Node[] = object.type === 'TSTypeLiteral' ? object.members : object.properties
  return members.flatMap((member) => {
    if (member.type !== 'TSPropertySignature' && member.type !== 'Property') return []
    const comment = comments.findLast(({ end }) => end <= member.start)
    const isAttached = comment !== undefined && file.text.slice(comment.end, member.start).trim() === ''
    const [doc = ''] = (isAttached ? comment.value : '')
      .replaceAll(/^ *\* ?/gm, '')
      .trim()
      .split('\n\n')
    const type = member.type === 'TSPropertySignature' ? member.typeAnnotation?.typeAnnotation : undefined
    return {
      name: nameOf(member.key) ?? '',
      doc: doc.replaceAll('\n', ' '),
      type: type === undefined ? '' : file.text.slice(type.start, type.end),
      isOptional: member.optional === true,
    }
  })
}
