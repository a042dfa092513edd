/** Monkey-patches globals and Node.js modules for sandboxed code, and restores them. */
import { syncBuiltinESMExports } from 'node:module'
import { blaming, type Guest } from './guest.ts'

/** A function that runs for a guest instead of the original one. */
export type Replacement<Args> = (guest: Guest, args: Args, call: Call) => unknown

export type Call = {
  /** The object on which the function was called. */
  readonly self: unknown
  /** Calls the original function, with the same arguments unless others are given. */
  readonly real: (instead?: readonly unknown[]) => unknown
  /** Returns the line of the stack that called the function. */
  readonly caller: () => string
}

export interface Replacer {
  /**
   * Replaces a function. If there is none of this name, it does nothing, because not every version of Node.js has all
   * of them. `Args` are the arguments of the original.
   */
  readonly replace: <Args extends readonly unknown[]>(
    holder: object,
    key: string,
    replacement: Replacement<Args>,
  ) => void
  /** Replaces a value for guests. */
  readonly value: (holder: object, key: string, replacement: (guest: Guest) => unknown) => void
  /** Replaces what a class's getter returns for guests. `real` is what it returns otherwise. */
  readonly getter: (
    holder: object,
    key: string,
    replacement: (guest: Guest, real: unknown, self: object) => unknown,
  ) => void
  /** Returns whether this function or value was replaced. */
  readonly has: (holder: object, key: string) => boolean
  /** Replaces a value for all code. */
  readonly put: (holder: object, key: string, value: unknown) => void
  /** Makes the replacements visible to `import { name } from 'node:…'` as well. */
  readonly publish: () => void
  readonly restore: () => void
}

export function createReplacer(inside: () => Guest | undefined): Replacer {
  const undo: (() => void)[] = []
  const replacedOf = new Map<object, Set<string>>()

  function put(holder: object, key: string, value: unknown): void {
    define(holder, key, { writable: true, value })
  }

  function define(holder: object, key: string, how: PropertyDescriptor): void {
    const before = Object.getOwnPropertyDescriptor(holder, key)
    Object.defineProperty(holder, key, { ...how, configurable: true, enumerable: before?.enumerable ?? false })
    const replaced = replacedOf.get(holder) ?? new Set()
    replacedOf.set(holder, replaced.add(key))
    undo.push(() => {
      if (before === undefined) Reflect.deleteProperty(holder, key)
      else Object.defineProperty(holder, key, before)
    })
  }

  function replace<Args extends readonly unknown[]>(holder: object, key: string, replacement: Replacement<Args>): void {
    const real: unknown = Reflect.get(holder, key)
    if (typeof real !== 'function') return
    // The cast is safe because the caller knows the arguments of the original.
    const standIn = replacement as unknown as Replacement<readonly unknown[]>
    const apply = (target: typeof real, self: unknown, args: readonly unknown[]): unknown => {
      const original = (instead = args): unknown => Reflect.apply(target, self, instead)
      const guest = inside()
      if (guest === undefined) return original()
      return blaming(apply, () => standIn(guest, args, { self, real: original, caller: () => callerOf(apply) }))
    }
    const construct = (target: typeof real, args: readonly unknown[], newTarget: unknown): object => {
      const made = newTarget === replaced ? target : (newTarget as typeof real)
      const original = (instead = args): unknown => Reflect.construct(target, instead, made)
      const guest = inside()
      if (guest === undefined) return original() as object
      const call = { self: undefined, real: original, caller: () => callerOf(construct) }
      return blaming(construct, () => standIn(guest, args, call)) as object
    }
    // The proxy keeps everything that belongs to the function, such as `hrtime.bigint` or a prototype.
    const replaced = new Proxy(real, { apply, construct })
    put(holder, key, replaced)
  }

  function value(holder: object, key: string, replacement: (guest: Guest) => unknown): void {
    const real: unknown = Reflect.get(holder, key)
    const get = (): unknown => {
      const guest = inside()
      return guest === undefined ? real : blaming(get, () => replacement(guest))
    }
    define(holder, key, { get })
  }

  function getter(holder: object, key: string, replacement: Parameters<Replacer['getter']>[2]): void {
    const before = Object.getOwnPropertyDescriptor(holder, key)
    if (before?.get === undefined) return
    function get(this: object): unknown {
      const read: unknown = before?.get?.call(this)
      const guest = inside()
      return guest === undefined ? read : blaming(get, () => replacement(guest, read, this))
    }
    define(holder, key, { get })
  }

  return {
    put,
    replace,
    value,
    getter,
    has: (holder, key) => replacedOf.get(holder)?.has(key) === true,
    publish: syncBuiltinESMExports,
    restore() {
      for (const one of undo.toReversed()) one()
      syncBuiltinESMExports()
    },
  }
}

/** Returns the line of the stack that called `from`. */
function callerOf(from: (...args: never[]) => unknown): string {
  const place = { stack: '' }
  Error.captureStackTrace(place, from)
  return place.stack.split('\n')[1] ?? ''
}
