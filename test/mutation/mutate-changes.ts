/**
 * The small mistakes that `npm run mutate` makes: a step that is left out, two steps in the wrong order, a wrong
 * condition, a wrong limit. Places are found in the syntax tree. What only tells something, such as a line of the
 * server's log, stays as it is.
 */
import { createHash } from 'node:crypto'
import { parseSync } from 'oxc-parser'
import type { Edit } from '../../src/cli/lab/mutants.ts'

/** From the grossest mistake to the finest. */
export const KINDS = ['left out', 'order', 'condition', 'limit'] as const

export type Change = {
  readonly kind: (typeof KINDS)[number]
  /** The path begins at the root of the checkout. */
  readonly file: string
  readonly line: number
  /** What stands there, and what stands there instead. Both may be several lines. */
  readonly text: string
  readonly instead: string
  /** The text stands between these positions of the source. */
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
/** What stands between `start` and `end` is replaced. */
type Place = {
  readonly kind: Change['kind']
  readonly start: number
  readonly end: number
  readonly instead: string
}

/** Around these, TypeScript has more than types. */
const WRAPPERS = new Set([
  'TSAsExpression',
  'TSNonNullExpression',
  'TSSatisfiesExpression',
  'TSInstantiationExpression',
])
/** Calls that check or tell something, and change nothing. */
const ONLY_TELLS = /^(?:invariant|failure|unreachable)$|\bdiagnostics\.log$|\bprobe$|\.(?:observe|tell|trace)$/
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
/**
 * Up to this number one more or less is a mistake. A larger one is a limit, which is missing if it is a thousand times
 * as high.
 */
const SMALL = 16

export const isNode = (value: unknown): value is Node =>
  typeof value === 'object' && value !== null && typeof (value as { type?: unknown }).type === 'string'

/** Returns all changes that can be made to a source, in the order of their places. */
export function changesIn(file: string, source: string): readonly Change[] {
  const places: Place[] = []
  const textOf = ({ start, end }: Pick<Node, 'start' | 'end'>): string => source.slice(start, end)
  const visit = (value: unknown): void => {
    if (Array.isArray(value)) {
      placeSwaps(value, textOf, places)
      for (const each of value) visit(each)
      return
    }
    if (!isNode(value) || value.type === 'ImportDeclaration') return
    if (isType(value) && !WRAPPERS.has(value.type)) return
    if (isNode(value.callee) && ONLY_TELLS.test(textOf(value.callee))) return
    // `x satisfies never` is a statement that only the compiler reads.
    if (value.type === 'ExpressionStatement' && (tellsOnly(value, textOf) || isType(value.expression))) return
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

/** Whether a statement is only such a call, perhaps behind `?.`. */
function tellsOnly({ expression }: Node, textOf: (node: Node) => string): boolean {
  const inner = isNode(expression) && expression.type === 'ChainExpression' ? expression.expression : expression
  return isNode(inner) && isNode(inner.callee) && ONLY_TELLS.test(textOf(inner.callee))
}

/** Adds the orders in which two neighbouring steps change places. */
function placeSwaps(list: readonly unknown[], textOf: (node: Node) => string, places: Place[]): void {
  for (const [i, one] of list.entries()) {
    const next = list[i + 1]
    if (!isNode(one) || !isNode(next)) continue
    if (one.type !== 'ExpressionStatement' || next.type !== 'ExpressionStatement') continue
    if (tellsOnly(one, textOf) || tellsOnly(next, textOf) || areApart(one, next, textOf)) continue
    places.push({ kind: 'order', start: one.start, end: next.end, instead: `${textOf(next)}\n${textOf(one)}` })
  }
}

/**
 * Whether two steps only store values, and neither uses what the other one stores. Then their order makes
 * no difference.
 */
function areApart(one: Node, other: Node, textOf: (node: Node) => string): boolean {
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

/** Adds what can be changed in this node itself. */
function placeIn(node: Node, textOf: (node: Node) => string, places: Place[]): void {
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

/** Whether the rest is not done if the condition holds. */
function isGuard({ consequent, alternate }: Node): boolean {
  if (isNode(alternate) || !isNode(consequent)) return false
  const { body } = consequent
  const last: unknown = Array.isArray(body) ? body.at(-1) : consequent
  return isNode(last) && LEAVES.has(last.type)
}

/** Takes as much of the source around the place as makes the text occur once, because a mutant is found by its text. */
function editOf(file: string, source: string, { start, end, instead }: Place): Edit {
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
 * Puts the changes into the order in which they are tried: each kind in turn, and drawn within its kind. A change is
 * drawn by its text, so that the same seed gives nearly the same ones after the source was edited elsewhere.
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
