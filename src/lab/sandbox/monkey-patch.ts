/** Monkey-patches globals and Node.js modules for sandboxed code, and restores them. */
import { syncBuiltinESMExports } from 'node:module'
import { blaming, type Guest } from './guest.ts'

/** A function that runs instead of a patched Node.js function when sandboxed code calls it. */
export type Replacement<Args> = (guest: Guest, args: Args, call: Call) => unknown

export type Call = {
  /** The `this` of the call to the patched function. */
  readonly self: unknown
  /** Calls the original function, with the same arguments unless others are given. */
  readonly real: (instead?: readonly unknown[]) => unknown
  /** Returns the stack frame of the patched function's caller. */
  readonly caller: () => string
}

export interface Replacer {
  /**
   * Patches a function for sandboxed code. Does nothing if it does not exist, as in some Node.js versions. `Args` are
   * the original's arguments.
   */
  readonly replace: <Args extends readonly unknown[]>(
    holder: object,
    key: string,
    replacement: Replacement<Args>,
  ) => void
  /** Patches a property's value for sandboxed code only. */
  readonly value: (holder: object, key: string, replacement: (guest: Guest) => unknown) => void
  /** Patches a class's getter for sandboxed code only. `real` is the original getter's result. */
  readonly getter: (
    holder: object,
    key: string,
    replacement: (guest: Guest, real: unknown, self: object) => unknown,
  ) => void
  /** Returns whether this property of `holder` is already patched. */
  readonly has: (holder: object, key: string) => boolean
  /** Patches a property's value for all code, sandboxed or not. */
  readonly put: (holder: object, key: string, value: unknown) => void
  /** Makes the patches visible to `import { name } from 'node:…'` as well. */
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
    // A `Proxy` preserves the patched function's properties, such as `hrtime.bigint` or its prototype.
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

/** Returns the stack frame of the code that called `from`. */
function callerOf(from: (...args: never[]) => unknown): string {
  const place = { stack: '' }
  Error.captureStackTrace(place, from)
  return place.stack.split('\n')[1] ?? ''
}
