/**
 * The mutation operators of `npm run mutate`: omit a statement, swap two, alter a condition or alter a limit. Sites are
 * found in the syntax tree. Logging and assertions are not mutated.
 */
import { createHash } from 'node:crypto'
import { parseSync } from 'oxc-parser'
import type { Edit } from '../../src/cli/lab/mutants.ts'

/** From the coarsest mutation to the subtlest. */
export const KINDS = ['left out', 'order', 'condition', 'limit'] as const

export type Change = {
  readonly kind: (typeof KINDS)[number]
  /** Relative to the root of the checkout. */
  readonly file: string
  readonly line: number
  /** The original text and its replacement. Both may span lines. */
  readonly text: string
  readonly instead: string
  /** The source offsets of `text`. */
  readonly start: number
  readonly end: number
  readonly edit: Edit
}

export type Node = {
  readonly type: string
  readonly start: number
  readonly end: number
  readonly callee?: unknown
  readonly expression?: unknown
  readonly value?: unknown
  readonly operator?: unknown
  readonly left?: unknown
  readonly right?: unknown
  readonly argument?: unknown
  readonly consequent?: unknown
  readonly alternate?: unknown
  readonly body?: unknown
  readonly computed?: unknown
}
/** A mutation site: the text between `start` and `end` is replaced. */
type Site = {
  readonly kind: Change['kind']
  readonly start: number
  readonly end: number
  readonly instead: string
}

/** TypeScript nodes that wrap a runtime expression. */
const WRAPPERS = new Set([
  'TSAsExpression',
  'TSNonNullExpression',
  'TSSatisfiesExpression',
  'TSInstantiationExpression',
])
/** Calls that only assert or log. */
const LOGS_OR_ASSERTS = /^(?:invariant|failure|unreachable)$|\bdiagnostics\.log$|\bprobe$|\.(?:observe|tell|trace)$/
const OTHER_OPERATOR: Readonly<Record<string, string>> = {
  '<': '<=',
  '<=': '<',
  '>': '>=',
  '>=': '>',
  '===': '!==',
  '!==': '===',
  '+': '-',
  '-': '+',
}
const BORDERS = /^[<>]=?$/
const LEAVES = new Set(['ReturnStatement', 'ThrowStatement', 'ContinueStatement', 'BreakStatement'])
/** Literals up to this are mutated by one. Larger ones are limits, and are multiplied by 1,000 to disable them. */
const SMALL = 16

export const isNode = (value: unknown): value is Node =>
  typeof value === 'object' && value !== null && typeof (value as { type?: unknown }).type === 'string'

/** Returns all possible mutations of a source file, in source order. */
export function changesIn(file: string, source: string): readonly Change[] {
  const places: Site[] = []
  const textOf = ({ start, end }: Pick<Node, 'start' | 'end'>): string => source.slice(start, end)
  const visit = (value: unknown): void => {
    if (Array.isArray(value)) {
      placeSwaps(value, textOf, places)
      for (const each of value) visit(each)
      return
    }
    if (!isNode(value) || value.type === 'ImportDeclaration') return
    if (isType(value) && !WRAPPERS.has(value.type)) return
    if (isNode(value.callee) && LOGS_OR_ASSERTS.test(textOf(value.callee))) return
    // `x satisfies never` has no runtime effect.
    if (value.type === 'ExpressionStatement' && (onlyLogsOrAsserts(value, textOf) || isType(value.expression))) return
    placeIn(value, textOf, places)
    for (const [name, each] of Object.entries(value))
      if (typeof each === 'object' && (name !== 'key' || value.computed === true)) visit(each)
  }
  visit(parseSync(file, source).program.body)
  return places
    .filter((place) => place.instead !== textOf(place))
    .sort((one, other) => one.start - other.start || one.end - other.end)
    .map((place) => ({
      kind: place.kind,
      file,
      line: source.slice(0, place.start).split('\n').length,
      text: textOf(place),
      instead: place.instead,
      start: place.start,
      end: place.end,
      edit: editOf(file, source, place),
    }))
}

export const isType = (value: unknown): boolean => isNode(value) && value.type.startsWith('TS')

/** Whether a statement is only a logging or assertion call, possibly with `?.`. */
function onlyLogsOrAsserts({ expression }: Node, textOf: (node: Node) => string): boolean {
  const inner = isNode(expression) && expression.type === 'ChainExpression' ? expression.expression : expression
  return isNode(inner) && isNode(inner.callee) && LOGS_OR_ASSERTS.test(textOf(inner.callee))
}

/** Adds mutations that swap two adjacent statements. */
function placeSwaps(list: readonly unknown[], textOf: (node: Node) => string, places: Site[]): void {
  for (const [i, one] of list.entries()) {
    const next = list[i + 1]
    if (!isNode(one) || !isNode(next)) continue
    if (one.type !== 'ExpressionStatement' || next.type !== 'ExpressionStatement') continue
    if (onlyLogsOrAsserts(one, textOf) || onlyLogsOrAsserts(next, textOf) || areIndependent(one, next, textOf)) continue
    // Without a semicolon, a statement that starts with a bracket would continue the line before it.
    const instead = [next, one].map((statement) => textOf(statement).replace(/^(?=[[(`])/, ';')).join('\n')
    places.push({ kind: 'order', start: one.start, end: next.end, instead })
  }
}

/** Whether two statements are independent assignments, so that their order cannot matter. */
function areIndependent(one: Node, other: Node, textOf: (node: Node) => string): boolean {
  const storedBy = ({ expression }: Node): string | undefined => {
    if (!isNode(expression) || /\w\(/.test(textOf(expression).replace(/^\w+\.set\w*\(/, ''))) return undefined
    if (isNode(expression.callee)) return textOf(expression)
    const target = expression.left ?? expression.argument
    return isNode(target) ? textOf(target) : undefined
  }
  const [first, second] = [storedBy(one), storedBy(other)]
  if (first === undefined || second === undefined) return false
  return !textOf(other).includes(first) && !textOf(one).includes(second)
}

/** Adds the mutations of this node itself, not of its children. */
function placeIn(node: Node, textOf: (node: Node) => string, places: Site[]): void {
  const { type, start, end, operator, left, right, argument } = node
  const add = (kind: Change['kind'], instead: string): void => void places.push({ kind, start, end, instead })
  switch (type) {
    case 'ExpressionStatement':
      return add('left out', '{}')
    case 'ReturnStatement':
      return isNode(argument) && argument.type === 'CallExpression' ? add('left out', 'return') : undefined
    case 'IfStatement':
      return isGuard(node) ? add('left out', '{}') : undefined
    case 'LogicalExpression': {
      if (!isNode(left) || !isNode(right) || operator === '??') return undefined
      add('condition', textOf(left))
      return add('condition', `(${textOf(right)})`)
    }
    case 'BinaryExpression': {
      const other = OTHER_OPERATOR[operator as string]
      if (!isNode(left) || !isNode(right) || other === undefined) return undefined
      const isLimit = BORDERS.test(other) || other === '+' || other === '-'
      return add(isLimit ? 'limit' : 'condition', `${textOf(left)} ${other} ${textOf(right)}`)
    }
    case 'UnaryExpression':
      return operator === '!' && isNode(argument) ? add('condition', textOf(argument)) : undefined
    case 'Literal':
      if (typeof node.value === 'boolean') return add('condition', String(!node.value))
      if (typeof node.value !== 'number') return undefined
      return add('limit', node.value <= SMALL ? String(node.value + 1) : `${textOf(node)} * 1000`)
    case 'MemberExpression': {
      const text = textOf(node)
      if (text === 'Math.min') return add('limit', 'Math.max')
      return text === 'Math.max' ? add('limit', 'Math.min') : undefined
    }
    default:
      return undefined
  }
}

/** Whether this `if` is a guard clause. */
function isGuard({ consequent, alternate }: Node): boolean {
  if (isNode(alternate) || !isNode(consequent)) return false
  const { body } = consequent
  const last: unknown = Array.isArray(body) ? body.at(-1) : consequent
  return isNode(last) && LEAVES.has(last.type)
}

/** Widens the edit until its text is unique in the file, because mutants are located by text. */
function editOf(file: string, source: string, { start, end, instead }: Site): Edit {
  let [from, to] = [start, end]
  while (source.indexOf(source.slice(from, to)) !== source.lastIndexOf(source.slice(from, to))) {
    from = Math.max(0, source.lastIndexOf('\n', from - 2) + 1)
    const next = source.indexOf('\n', to + 1)
    to = next < 0 ? source.length : next
  }
  return {
    file,
    text: source.slice(from, to),
    replacement: source.slice(from, start) + instead + source.slice(end, to),
  }
}

/**
 * Orders mutations round-robin by kind, and randomly within a kind. The order hashes each mutation's text, so that a
 * seed picks nearly the same ones after unrelated edits.
 */
export function shuffled(changes: readonly Change[], seed: string): readonly Change[] {
  const seen = new Map<string, number>()
  const drawn = changes.map((change) => {
    const key = `${change.file} ${change.text} ${change.instead}`
    const item = seen.get(key) ?? 0
    seen.set(key, item + 1)
    return { change, word: createHash('sha256').update(`${seed} ${item} ${key}`).digest('hex') }
  })
  const hands = KINDS.map((kind) =>
    drawn.filter(({ change }) => change.kind === kind).sort((one, other) => (one.word < other.word ? -1 : 1)),
  )
  const most = Math.max(...hands.map(({ length }) => length))
  return Array.from({ length: most }, (_, i) => hands.flatMap((hand) => hand[i]?.change ?? [])).flat()
}
