/** Checks the store's final contents against the writers' acknowledgements. The other checkers come from the lab. */
import { strictText } from '../../src/platform/base/index.ts'
import {
  type FencedWrite,
  checkOrder,
  checkTurns,
  problemsOf,
  type LineChange,
  type WatchSegment,
} from '../../src/lab/checkers/index.ts'

/** One server's final key-value pairs. */
export type Contents = { readonly endpoint: string; readonly found: ReadonlyMap<string, string> }

/** Checks that every server has every acknowledged write, and no write that was definitely rejected. */
export function checkContents(
  contents: readonly Contents[],
  acknowledged: ReadonlyMap<string, string>,
  refused: ReadonlySet<string>,
): string[] {
  const problems: string[] = []
  for (const { endpoint, found } of contents) {
    for (const [key, value] of acknowledged)
      if (found.get(key) !== value)
        problems.push(`missing: ${key}=${value} was acknowledged, and ${endpoint} has ${found.get(key) ?? 'nothing'}`)
    for (const key of refused)
      if (found.has(key)) problems.push(`refused: ${key} was refused for certain, and ${endpoint} has it`)
  }
  return problems
}

/**
 * Checks mutual exclusion from the store's history: the lock's wait queue keys, and the fenced writes to the guarded
 * key.
 */
export function checkLock(line: WatchSegment, guarded: WatchSegment, guardedKey: string): readonly string[] {
  const changes = line.events.map(({ type, kv }): LineChange => {
    return { revision: kv.modRevision, key: strictText(kv.key) ?? '', isThere: type === 'put' }
  })
  const writes = guarded.events
    .filter(({ kv }) => strictText(kv.key) === guardedKey)
    .map(({ kv }): FencedWrite => ({ revision: kv.modRevision, token: Number(strictText(kv.value)) }))
  const tokens = writes.map(({ token }) => token)
  return problemsOf([...checkOrder(`the key ${guardedKey}`, tokens), ...checkTurns(changes, writes)])
}
