/**
 * Reports unknown options: with `put('a', 'b', { ttl: 5 })`, the key would silently never expire. The calls of 0.6.0 only
 * warn, because existing programs may pass them. `strict` and newer calls refuse them. `option-table.ts` lists the valid options.
 */
import {
  failure,
  mistake,
  reportMistake,
  SkeinError,
  unknownOption,
  type OptionNames,
  type Warn,
} from '../../platform/base/index.ts'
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
/** How a method refuses an unknown option. Without it, the method warns. */
type Refusal<F> = F extends (...args: never[]) => Promise<unknown> ? 'rejects' : 'throws'
type TableEntry<F> =
  LastParameter<F> extends readonly [infer At, infer Last]
    ? readonly [at: At, names: OptionNames<Last>, refusal?: Refusal<F>]
    : never
/** For each method with options, their parameter index and names. A missing method is a compile error. */
export type Table<T> = { readonly [Name in Exclude<Optional<T>, undefined>]: TableEntry<T[Name]> }

export type CheckNames = <T extends object>(owner: string, target: T, table: Table<T>) => T

/** Returns a function that wraps an object's methods to check their options' names. `owner` names the object. */
export function createNameCheck(warn: Warn): CheckNames {
  /** Cache the parsed tables of option names, since an application may create a view per request. */
  const checkedTables = new Map<object, Entries>()
  return (owner, target, table) => {
    const entries = checkedTables.get(table) ?? entriesOf(table)
    checkedTables.set(table, entries)
    const checked: Record<string, unknown> = {}
    for (const [name, [at, names, always]] of entries) {
      const method = (target as Readonly<Record<string, Function>>)[name] as Function
      const check = (...given: readonly unknown[]): unknown => {
        const problem =
          given[at] === undefined || hasOnlyPlainNames(given[at], names)
            ? undefined
            : unknownOption(`${owner}.${name}`, given[at], knownNames(given[at], names))
        const refusal = always ?? (problem !== undefined && asksForPlacement(given[at], names) ? 'rejects' : undefined)
        if (problem !== undefined && refusal !== undefined) {
          const error = new SkeinError(failure('invalid-request', problem))
          if (refusal === 'rejects') return Promise.reject(error)
          throw error
        }
        if (problem !== undefined && warn.isStrict === true && method.constructor.name === 'AsyncFunction')
          return Promise.reject(mistake('unknown-option', problem))
        if (problem !== undefined) reportMistake(warn, 'unknown-option', problem)
        return Reflect.apply(method, target, given)
      }
      // Keep properties attached to the method, such as the coalescing state on `txn`.
      checked[name] = Object.assign(check, method)
    }
    return { ...target, ...checked }
  }
}

/** With a mere warning, these would leave data with another number of replicas or shards than the caller wants. */
const asksForPlacement = (options: unknown, names: readonly string[]): boolean =>
  names.includes('replicas') && Object.keys(options ?? {}).some((name) => name === 'copies' || name === 'cuts')

/** The usual case, which needs no message and no look at the values. */
function hasOnlyPlainNames(options: unknown, names: readonly string[]): boolean {
  if (typeof options !== 'object' || options === null) return false
  return Object.keys(options).every((name) => names.includes(name) && !takesTime(name))
}

/** Warns about the unknown options in `given`. */
export function warnUnknownOptions<Options extends object>(
  warn: Warn | undefined,
  owner: string,
  given: Options,
  names: OptionNames<Options>,
): void {
  // This may run for every job of a bulk push.
  if (Object.keys(given ?? {}).every((name) => Object.hasOwn(names, name) && !takesTime(name))) return
  const problem = unknownOption(owner, given, knownNames(given, Object.keys(names)))
  if (problem !== undefined) reportMistake(warn, 'unknown-option', problem)
}

type MethodOptions<Names> = readonly [at: number, names: Names, refusal?: 'rejects' | 'throws' | undefined]
type Entries = readonly (readonly [name: string, entry: MethodOptions<readonly string[]>])[]

function entriesOf(table: object): Entries {
  const entries = Object.entries(table as Readonly<Record<string, MethodOptions<object>>>)
  return entries.map(([name, [at, names, refusal]]) => [name, [at, Object.keys(names), refusal]])
}
