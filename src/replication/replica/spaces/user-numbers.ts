/**
 * Numeric ids for users of `default`, assigned on demand, by which records in other spaces refer to them. An id is
 * never reused, because a later user of the same name may be someone else.
 */
import { EMPTY, text, utf8, type SpaceId } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import { readU64, recordEnd, recordKey, u64 } from '../metadata-records.ts'

export interface UserNumbers {
  of(user: string): number | undefined
  nameOf(number: number): string | undefined
  /** The highest user number ever assigned, or 0. */
  readonly last: number
}

export interface WritableUserNumbers extends UserNumbers {
  /** Assigns the user a numeric id unless it has one. Call `add` and `forget` inside the engine's `applyBatch`. */
  add(user: string, writer: EngineWriter): void
  forget(user: string, writer: EngineWriter): void
}

export function openUserNumbers(engine: EngineReader, home: SpaceId): WritableUserNumbers {
  const numbers = load(engine, home)
  const names = new Map(Array.from(numbers, ([name, number]) => [number, name]))
  const stored = engine.get(recordKey(home, 'lastUser', EMPTY))
  let last = stored === undefined ? 0 : Number(readU64(stored, 0))
  const keyOf = (user: string): Uint8Array => recordKey(home, 'userNumber', utf8(user))
  return {
    of: (user) => numbers.get(user),
    nameOf: (number) => names.get(number),
    get last() {
      return last
    },
    add(user, writer) {
      if (numbers.has(user)) return
      last++
      numbers.set(user, last)
      names.set(last, user)
      writer.put(keyOf(user), u64(BigInt(last)))
      writer.put(recordKey(home, 'lastUser', EMPTY), u64(BigInt(last)))
    },
    forget(user, writer) {
      const number = numbers.get(user)
      if (number === undefined) return
      numbers.delete(user)
      names.delete(number)
      writer.remove(keyOf(user))
    },
  }
}

function load(engine: EngineReader, home: SpaceId): Map<string, number> {
  const numbers = new Map<string, number>()
  const prefix = recordKey(home, 'userNumber', EMPTY)
  const cursor = engine.scan(prefix, recordEnd(home, 'userNumber'))
  while (cursor.next()) numbers.set(text(cursor.key.subarray(prefix.length)), Number(readU64(cursor.value, 0)))
  cursor.close()
  return numbers
}
