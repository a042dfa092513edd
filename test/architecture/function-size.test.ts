/**
 * Functions fit a screen (CONTRIBUTING.md): at most 70 lines without the functions inside them, 150 with them, and at
 * most five positional arguments. Comment lines are free, so that no explanation is cut to fit. Counted on the syntax tree, because text does not show where a function ends.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseSync } from 'oxc-parser'
import { isTest, readSources, repository, type Source } from './sources.ts'

const MAX_LINES = 70
const MAX_ARGUMENTS = 5
/** Including nested functions. A longer one hides a module: make it a state type with functions over it. */
const MAX_IN_ALL = 150

type Node = {
  readonly type: string
  readonly start: number
  readonly end: number
  readonly params?: readonly unknown[]
  readonly id?: { readonly name?: string } | null
  readonly key?: { readonly name?: string }
}
type FoundFunction = {
  /** As it is declared, or the name of the function around it if it has none. */
  readonly name: string
  readonly line: number
  /** Without the functions inside it. */
  readonly lines: number
  readonly inAll: number
  readonly parameters: number
}

const isNode = (value: unknown): value is Node =>
  typeof value === 'object' && value !== null && typeof (value as { type?: unknown }).type === 'string'

const isFunction = ({ type }: Node): boolean =>
  type === 'FunctionDeclaration' || type === 'FunctionExpression' || type === 'ArrowFunctionExpression'

/** Returns every function of a source. */
function functionsOf({ path, text }: Source): FoundFunction[] {
  const found: FoundFunction[] = []
  const breaks = [...text.matchAll(/\n/g)].map(({ index }) => index)
  const lineAt = (offset: number): number => {
    let [low, high] = [0, breaks.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if ((breaks[middle] as number) < offset) low = middle + 1
      else high = middle
    }
    return low + 1
  }
  /** The total lines of the outermost functions in `value`. */
  const visit = (value: unknown, outer: string): number => {
    if (Array.isArray(value)) return value.reduce((sum: number, each) => sum + visit(each, outer), 0)
    if (!isNode(value)) return 0
    const name = value.id?.name ?? value.key?.name ?? outer
    const inner = Object.values(value).reduce((sum: number, each) => sum + visit(each, name), 0)
    if (!isFunction(value)) return inner
    const line = lineAt(value.start)
    const comments = text.slice(value.start, value.end).match(/^ *(?:\/\/|\/\*|\* |\*\/?$)/gm)?.length ?? 0
    const spanned = lineAt(value.end) - line - comments
    found.push({ name, line, lines: spanned + 1 - inner, inAll: spanned + 1, parameters: value.params?.length ?? 0 })
    return spanned
  }
  visit(parseSync(path, text).program.body, '')
  return found
}

function violationsOf(source: Source, functions: readonly FoundFunction[] = functionsOf(source)): string[] {
  const violations: string[] = []
  for (const { line, lines, parameters } of functions) {
    const place = `${source.path}:${line}`
    if (lines > MAX_LINES) violations.push(`${place}: a function of ${lines} lines`)
    if (parameters > MAX_ARGUMENTS) violations.push(`${place}: ${parameters} arguments`)
  }
  return violations
}

const PRODUCT: ReadonlyMap<Source, readonly FoundFunction[]> = new Map(
  readSources(repository())
    .filter(({ path }) => path.startsWith('src/') && !isTest(path))
    .map((source) => [source, functionsOf(source)]),
)

test('functions have at most 70 lines of their own and five arguments', () => {
  assert.ok(PRODUCT.size > 400, 'the sources were found')
  const violations = Array.from(PRODUCT).flatMap(([source, functions]) => violationsOf(source, functions))
  assert.equal(
    violations.length,
    0,
    `\n${violations.join('\n')}\nThe fix: split the function, or give it one argument with names.\n`,
  )
})

/** Returns the functions that are too long with their inner ones. */
function oversizedIn(sources: Iterable<readonly [Source, readonly FoundFunction[]]>): string[] {
  return Array.from(sources).flatMap(([{ path }, functions]) =>
    functions
      .filter(({ inAll }) => inAll > MAX_IN_ALL)
      .map(({ name, line, inAll }) => `${path}:${line}: ${name} has ${inAll} lines`),
  )
}

test('functions have at most 150 lines with those inside them', () => {
  const violations = oversizedIn(PRODUCT)
  const fix = 'The fix: give the state that the inner functions share a type, and make them functions over it.'
  assert.equal(violations.length, 0, `\n${violations.join('\n')}\n${fix}\n`)
})

test('a function that is too long with its nested functions is reported by name', () => {
  const source = (inner: number): readonly [Source, readonly FoundFunction[]] => {
    const text = `function f() {\n  const g = {\n    h() {\n${'x()\n'.repeat(inner)}} }\n}`
    const one = { path: 'src/a.ts', text, code: text }
    return [one, functionsOf(one)]
  }
  assert.deepEqual(oversizedIn([source(145)]), [])
  assert.deepEqual(oversizedIn([source(146)]), ['src/a.ts:1: f has 151 lines'])
})

test('lines of inner functions do not count, and a long function with many arguments is found', () => {
  const lines = (count: number): string => 'x()\n'.repeat(count)
  const source = (text: string): Source => ({ path: 'src/a.ts', text, code: text })
  assert.deepEqual(violationsOf(source(`function f() {\n${lines(40)}const g = () => {\n${lines(40)}}\n}`)), [])
  assert.equal(violationsOf(source(`function f() {\n${lines(70)}}`)).length, 1)
  assert.equal(violationsOf(source('const f = (a, b, c, d, e, f) => a')).length, 1)
})
