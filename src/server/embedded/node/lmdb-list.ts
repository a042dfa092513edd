/**
 * `lmdb` shares an environment between threads through a native list, whose address it publishes in a global. Another copy
 * of the library that finds the address overwrites the list. Local reads would then open the server's file a second time,
 * which LMDB forbids: it resets the readers' table, and closing it drops the process's locks.
 */
import { hideValueOfGlobal, withHiddenGlobal } from '../../../platform/world/node/index.ts'

const LIST = '__lmdb_envs__'

/** The address in the server's thread. Undefined if that has not loaded `lmdb`. */
export const ownLmdbList = (): unknown => Reflect.get(globalThis, LIST)

/** For the application's thread, which publishes that address if it imports the same copy as Skein. */
export function protectLmdbList(address: unknown): void {
  if (address !== undefined) hideValueOfGlobal(LIST, address)
}

/** The copy that `load` imports neither adopts another's list nor publishes its own. */
export const withOwnLmdbList = async <T>(load: () => Promise<T>): Promise<T> => withHiddenGlobal(LIST, load)
