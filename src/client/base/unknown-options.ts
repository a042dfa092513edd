/**
 * Refuses unknown options: with `put('a', 'b', { ttl: 5 })`, the key would never expire. `option-table.ts` lists the valid
 * options.
 */
import { mistake, refuseMistake, unknownOption, type OptionNames } from '../../platform/base/index.ts'
import { knownNames, takesTime } from './durations.ts'

type Function = (...args: never[]) => unknown
type LastOf<Items extends readonly unknown[]> = Items extends readonly [...infer Before, infer Last]
  ? readonly [at: Before['length'], last: Last]
  : never
/** A function's last parameter and its index. */
type LastParameter<F> = F extends (...args: infer Given) => unknown ? LastOf<Required<Given>> : never
/** The names of the methods whose last parameter has only optional fields. */
type Optional<T> = {
  [Name in keyof T]: T[Name] extends Function
    ? [LastParameter<T[Name]>] extends [never]
      ? never
      : object extends LastParameter<T[Name]>[1]
        ? Name
        : never
    : never
}[keyof T]
/** Marks a method that returns a promise without being `async`. */
type Refusal<F> = F extends (...args: never[]) => Promise<unknown> ? 'rejects' : never
type TableEntry<F> =
  LastParameter<F> extends readonly [infer At, infer Last]
    ? readonly [at: At, names: OptionNames<Last>, refusal?: Refusal<F>]
    : never
/** For each method with options, their parameter index and names. A missing method is a compile error. */
export type OptionTable<T> = { readonly [Name in Exclude<Optional<T>, undefined>]: TableEntry<T[Name]> }

function cachedByTable(parse: (table: object) => Entries): (table: object) => Entries {
  const parsed = new WeakMap<object, Entries>()
  return (table) => parsed.get(table) ?? (parsed.set(table, parse(table)).get(table) as Entries)
}

/** Cached, since an application may create a view per request. */
const parsedTable = cachedByTable(entriesOf)

/** Wraps an object's methods to check their options' names. `owner` names the object. */
export function withCheckedNames<T extends object>(owner: string, target: T, table: OptionTable<T>): T {
  const entries = parsedTable(table)
  const checked: Record<string, unknown> = {}
  for (const [name, [at, names, refusal]] of entries) {
    const method = (target as Readonly<Record<string, Function>>)[name] as Function
    const check = (...given: readonly unknown[]): unknown => {
      const problem =
        given[at] === undefined || hasOnlyPlainNames(given[at], names)
          ? undefined
          : unknownOption(`${owner}.${name}`, given[at], knownNames(given[at], names))
      if (problem === undefined) return Reflect.apply(method, target, given)
      const error = mistake('unknown-option', problem)
      if (refusal === 'rejects' || method.constructor.name === 'AsyncFunction') return Promise.reject(error)
      throw error
    }
    // Keep properties attached to the method, such as the coalescing state on `txn`.
    checked[name] = Object.assign(check, method)
  }
  return { ...target, ...checked }
}

/** The usual case, which needs no message and no look at the values. */
function hasOnlyPlainNames(options: unknown, names: readonly string[]): boolean {
  if (typeof options !== 'object' || options === null) return false
  return Object.keys(options).every((name) => names.includes(name) && !takesTime(name))
}

export function refuseUnknownOptions<Options extends object>(
  owner: string,
  given: Options,
  names: OptionNames<Options>,
): void {
  // This may run for every job of a bulk push.
  if (Object.keys(given ?? {}).every((name) => Object.hasOwn(names, name) && !takesTime(name))) return
  const problem = unknownOption(owner, given, knownNames(given, Object.keys(names)))
  if (problem !== undefined) refuseMistake('unknown-option', problem)
}

type MethodOptions<Names> = readonly [at: number, names: Names, refusal?: 'rejects' | undefined]
type Entries = readonly (readonly [name: string, entry: MethodOptions<readonly string[]>])[]

function entriesOf(table: object): Entries {
  const entries = Object.entries(table as Readonly<Record<string, MethodOptions<object>>>)
  return entries.map(([name, [at, names, refusal]]) => [name, [at, Object.keys(names), refusal]])
}

/**
 * Wraps builders of operations that have no options, so that they refuse any. `counts` has the number of their parameters.
 * An index and an array pass, because `ids.map(op.delete)` adds them.
 */
export function withoutOptions<T extends object>(
  owner: string,
  target: T,
  counts: { readonly [Name in keyof T]?: number },
): T {
  const checked = { ...target } as Record<string, Function>
  for (const [name, count] of Object.entries(counts as Readonly<Record<string, number>>)) {
    const build = checked[name] as Function
    checked[name] = (...given: readonly unknown[]): unknown => {
      const extra = given[count]
      const [option] = typeof extra === 'object' && extra !== null ? Object.keys(extra) : []
      if (option !== undefined)
        refuseMistake(
          'unknown-option',
          `${owner}.${name} takes no options: remove ${option}, or make that call outside the transaction`,
        )
      return Reflect.apply(build, target, given)
    }
  }
  return checked as T
}
