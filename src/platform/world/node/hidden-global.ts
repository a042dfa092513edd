/** Keeps the copies of a library in this thread from meeting through a global. */

/** On the getter of a global that is hidden altogether. */
const HIDES_ALL: unique symbol = Symbol.for('skein.hidesGlobal')

/** While `load` runs, the global reads as undefined and ignores assignments. Then it is as before. */
export async function withHiddenGlobal<T>(name: string, load: () => Promise<T>): Promise<T> {
  const before = Object.getOwnPropertyDescriptor(globalThis, name)
  // An overlapping call restores it.
  if (HIDES_ALL in Object(Reflect.get(before ?? {}, 'get'))) return load()
  const get = Object.assign(() => undefined, { [HIDES_ALL]: true })
  Object.defineProperty(globalThis, name, { configurable: true, get, set() {} })
  try {
    return await load()
  } finally {
    if (before === undefined) Reflect.deleteProperty(globalThis, name)
    else Object.defineProperty(globalThis, name, before)
  }
}

/** From now on, the global reads as undefined whenever it has this value. Other values pass. */
export function hideValueOfGlobal(name: string, hidden: unknown): void {
  let value: unknown = Reflect.get(globalThis, name)
  Object.defineProperty(globalThis, name, {
    configurable: true,
    get: () => (value === hidden ? undefined : value),
    set(assigned: unknown) {
      value = assigned
    },
  })
}
