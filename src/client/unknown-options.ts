/**
 * Warns about unknown options: with `put('a', 'b', { ttl: 5 })`, the key would silently never expire. It is only a
 * warning, because existing programs may pass them. `option-table.ts` lists the valid options.
 */
import { unknownOption, type OptionNames, type Warn } from '../platform/base/index.ts'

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
type TableEntry<F> =
  LastParameter<F> extends readonly [infer At, infer Last] ? readonly [at: At, names: OptionNames<Last>] : never
/** For each method with options, their parameter index and names. A missing method is a compile error. */
export type Table<T> = { readonly [Name in Exclude<Optional<T>, undefined>]: TableEntry<T[Name]> }

export type CheckNames = <T extends object>(owner: string, target: T, table: Table<T>) => T

/** Returns a function that wraps an object's methods to warn about unknown options. `whose` names the object. */
export function createNameCheck(warn: Warn): CheckNames {
  /** Cache the parsed tables of option names, since an application may create a view per request. */
  const checkedTables = new Map<object, Entries>()
  return (owner, target, table) => {
    const entries = checkedTables.get(table) ?? entriesOf(table)
    checkedTables.set(table, entries)
    const checked: Record<string, unknown> = {}
    for (const [name, [at, names]] of entries) {
      const method = (target as Readonly<Record<string, Function>>)[name] as Function
      const check = (...given: readonly unknown[]): unknown => {
        if (given[at] !== undefined) {
          const problem = unknownOption(`${owner}.${name}`, given[at], names)
          if (problem !== undefined) warn('unknown-option', problem)
        }
        return Reflect.apply(method, target, given)
      }
      // Keep properties attached to the method, such as the coalescing state on `txn`.
      checked[name] = Object.assign(check, method)
    }
    return { ...target, ...checked }
  }
}

/** Warns about the unknown options in `given`. */
export function warnUnknownOptions<Options extends object>(
  warn: Warn | undefined,
  owner: string,
  given: Options,
  names: OptionNames<Options>,
): void {
  const problem = unknownOption(owner, given, Object.keys(names))
  if (problem !== undefined) warn?.('unknown-option', problem)
}

type Entries = readonly (readonly [name: string, entry: readonly [at: number, names: readonly string[]]])[]

function entriesOf(table: object): Entries {
  const entries = Object.entries(table as Readonly<Record<string, readonly [number, object]>>)
  return entries.map(([name, [at, names]]) => [name, [at, Object.keys(names)]])
}
