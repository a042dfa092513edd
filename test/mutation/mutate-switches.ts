/**
 * Writes many mutations into one source file, each behind a runtime switch. Pure module-level constants become
 * variables that are recomputed whenever the active mutation changes.
 */
import { parseSync } from 'oxc-parser'
import { type Change, isNode, isType, type Node } from './mutate-changes.ts'

/** A source range to wrap or replace. */
type Wrap = { readonly start: number; readonly end: number; readonly around: (text: string) => string }
type Constant = {
  readonly file: string
  readonly name: string
  readonly keyword: number
  /** The source offsets of the constant's initialiser. */
  readonly start: number
  readonly end: number
}
export type Numbered = { readonly change: Change; readonly number: number }

/** Node types without side effects, which are safe to re-evaluate. */
const PURE = new Set([
  'Literal',
  'TemplateLiteral',
  'TemplateElement',
  'Identifier',
  'UnaryExpression',
  'BinaryExpression',
  'LogicalExpression',
  'ConditionalExpression',
  'ParenthesizedExpression',
  'MemberExpression',
  'ObjectExpression',
  'ArrayExpression',
  'Property',
])
const STATEMENTS = new Set<Change['kind']>(['left out', 'order'])

/** Maps each constant's name to the mutations that its value depends on. */
export function constantsWith(sources: ReadonlyMap<string, string>, all: readonly Numbered[]): Map<string, number[]> {
  const found = new Map<string, number[]>()
  const constants = [...sources].flatMap(([file, text]) => constantsOf(file, text))
  for (const { change, number } of all) {
    const isAt = ({ file, start, end }: Constant): boolean =>
      file === change.file && start <= change.start && change.end <= end
    const names = new Set(constants.filter(isAt).map(({ name }) => name))
    // Include the constants that are derived from this one.
    for (const name of names) {
      found.set(name, [...(found.get(name) ?? []), number])
      for (const { file, start, end, name: other } of constants)
        if (new RegExp(`\\b${name}\\b`).test(sources.get(file)?.slice(start, end) ?? '')) names.add(other)
    }
  }
  return found
}

function constantsOf(file: string, source: string): Constant[] {
  return parseSync(file, source).program.body.flatMap((statement: unknown) => {
    const outer = statement as Node & { readonly declaration?: unknown }
    const { type, kind, start, declarations } = (isNode(outer.declaration) ? outer.declaration : outer) as Node & {
      readonly kind?: string
      readonly declarations?: readonly { readonly id: Node & { readonly name?: string }; readonly init: unknown }[]
    }
    if (type !== 'VariableDeclaration' || kind !== 'const' || declarations?.length !== 1) return []
    const [{ id, init } = { id: undefined, init: undefined }] = declarations
    if (!/^[A-Z][A-Z\d_]*$/.test(id?.name ?? '') || !isNode(init) || !isPure(init)) return []
    return [{ file, name: id?.name ?? '', keyword: start, start: init.start, end: init.end }]
  })
}

function isPure(value: unknown): boolean {
  if (Array.isArray(value)) return value.every(isPure)
  if (!isNode(value)) return true
  return (PURE.has(value.type) || isType(value)) && Object.values(value).every((each) => isPure(each))
}

/** `runtime` is the URL of the module with the switches. */
export function withSwitches(
  file: string,
  source: string,
  changes: readonly Numbered[],
  constants: ReadonlyMap<string, readonly number[]>,
  runtime: string,
): string {
  const own = constantsOf(file, source)
  const wraps: Wrap[] = [...changes.map(wrapOf), ...usesOf(file, source, constants)]
  for (const { keyword } of own) wraps.push({ start: keyword, end: keyword + 'const'.length, around: () => 'let' })
  wraps.sort((one, other) => one.start - other.start || other.end - one.end)
  const again = own.map(({ name, start, end }) => `${name} = ${render(source, start, end, wraps)}`).join('\n')
  return `import { isOn as $on, uses as $uses, onSwitch as $onSwitch } from '${runtime}'
${render(source, 0, source.length, wraps)}
$onSwitch(() => {\n${again}\n})`
}

function wrapOf({ change: { kind, instead, start, end }, number }: Numbered): Wrap {
  const around = STATEMENTS.has(kind)
    ? (text: string) => `{ if ($on(${number})) { ${instead}\n} else { ${text}\n} }`
    : (text: string) => `($on(${number}) ? ${instead} : ${text})`
  return { start, end, around }
}

/** Finds the uses of these constants. */
function usesOf(file: string, source: string, constants: ReadonlyMap<string, readonly number[]>): Wrap[] {
  const wraps: Wrap[] = []
  const visit = (value: unknown): void => {
    if (Array.isArray(value)) return value.forEach(visit)
    if (!isNode(value) || /^(?:Import|ExportSpecifier)/.test(value.type)) return
    const {
      type,
      start,
      end,
      name,
      shorthand,
      computed,
      key,
      id: _,
      property,
      ...rest
    } = value as Node & Readonly<Record<string, unknown>>
    if (type.startsWith('TS') && !('expression' in rest)) return
    const numbers = type === 'Identifier' ? constants.get(name as string) : undefined
    if (numbers !== undefined) wraps.push({ start, end, around: (text) => `($uses(${numbers.join()}), ${text})` })
    if (type === 'Property' && shorthand === true) {
      const used = constants.get((key as { readonly name: string }).name)
      if (used) wraps.push({ start, end, around: (text) => `${text}: ($uses(${used.join()}), ${text})` })
      return
    }
    if (computed === true) visit([key, property])
    visit(Object.values(rest))
  }
  visit(parseSync(file, source).program.body)
  return wraps
}

/** Renders a source range with all wraps inside it applied. `wraps` is in source order. */
function render(source: string, from: number, to: number, wraps: readonly Wrap[]): string {
  let text = ''
  let at = from
  for (let i = 0; i < wraps.length; i++) {
    const { start, end } = wraps[i] ?? { start: to, end: to }
    if (start < at || end > to) continue
    const inner = wraps.slice(i).filter((wrap) => wrap.end <= end)
    const same = inner.filter((wrap) => wrap.start === start && wrap.end === end)
    const within = render(
      source,
      start,
      end,
      inner.filter((wrap) => !same.includes(wrap)),
    )
    text += source.slice(at, start) + same.reduce((whole, { around }) => around(whole), within)
    at = end
  }
  return text + source.slice(at, to)
}

/**
 * Takes the first mutations up to the limit, skipping any that partly overlap an earlier one, such as two swaps of one
 * statement.
 */
export function nested(changes: readonly Change[], most: number): readonly Change[] {
  const taken: Change[] = []
  for (const change of changes) {
    if (taken.length === most) break
    const { file, start, end } = change
    const isCrossed = taken.some(
      (other) =>
        other.file === file &&
        ((start < other.start && other.start < end && end < other.end) ||
          (other.start < start && start < other.end && other.end < end)),
    )
    if (!isCrossed) taken.push(change)
  }
  return taken
}
