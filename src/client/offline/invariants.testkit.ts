/** Invariants of the offline client, checked between test steps. */
import assert from 'node:assert/strict'
import type { OfflineClient, SharedOfflineClient } from './device.ts'
import { readRecords } from './records.ts'
import type { OfflineState } from './state.ts'
import type { Store } from './types.ts'

/** Serializes the client's visible state. */
export function visibleOf(device: SharedOfflineClient): string {
  const { state, trouble, unsent } = device
  const cells = device.keysOf('').flatMap((cell) => {
    const { values, sum } = device.visibleEntry(cell)
    return values.length === 0 && sum === 0n ? [] : `${cell} ${sum} ${values.map(({ value }) => value).join()}`
  })
  return [state.isOnline, state.hasFailed, trouble, unsent, ...state.rejected.keys(), ...cells.toSorted()].join('\n')
}

export type Watched = {
  /** The store and change callback with which to open the client. */
  readonly store: Store
  readonly changed: () => void
  /** Asserts that subscribers saw the last change, and that the store matches memory unless it is busy or failed. */
  check(): void
}

/** `deviceOf` returns undefined until the client is open. */
export function watched(store: Store, deviceOf: () => OfflineClient | undefined): Watched {
  const records = new Map<string, string>()
  let commits = 0
  let told: string | undefined
  const load: Store['load'] = (done) =>
    store.load((found) => {
      for (const [name, text] of found ?? []) records.set(name, text)
      done(found)
    })
  const commit: Store['commit'] = (changes, done) => {
    commits++
    store.commit(changes, (isStored) => {
      commits--
      for (const [name, text] of isStored === true ? changes : []) {
        if (text === undefined) records.delete(name)
        else records.set(name, text)
      }
      done(isStored)
    })
  }
  return {
    store: { kept: store.kept, clear: (done) => store.clear(done), close: (done) => store.close(done), load, commit },
    changed() {
      const device = deviceOf()
      told = device && visibleOf(device)
    },
    check() {
      const device = deviceOf()
      const state = device?.state as OfflineState | undefined
      if (device === undefined || state === undefined || state.isClosed) return
      told ??= visibleOf(device)
      assert.equal(visibleOf(device), told, 'the program was not told of a change')
      assertCountedOnce(state)
      if (commits === 0 && !state.hasFailed) assertStored(state, records)
    },
  }
}

/** A write that is both cached and pending would be counted twice. */
function assertCountedOnce({ writes, retained, cache }: OfflineState): void {
  for (const { id, name, cell } of writes.values()) {
    assert.ok(name === undefined || !cache.includes(name), `write ${id} is shown twice`)
    assert.ok(
      !retained.has(id) && Array.from(cache.pendingWrites(cell)).some((one) => one.id === id),
      `write ${id} is not shown`,
    )
  }
}

function assertStored(state: OfflineState, records: ReadonlyMap<string, string>): void {
  const { identity, batch, cache, recovery, formerNames } = state
  const stored = readRecords(records)
  const byId = <T extends { readonly id: number }>(all: Map<number, T>): T[] =>
    Array.from(all.values()).sort((a, b) => a.id - b.id)
  const inMemory: typeof stored = {
    identity,
    // During session recovery the batch is persisted only at the end.
    batch: recovery === undefined ? batch : stored.batch,
    seen: Array.from(cache.seen, ([run, number]) => ({ run, number })),
    cells: cache.cells,
    writes: Array.from(state.writes.values()),
    kept: byId(state.retained),
    refused: byId(state.rejected),
    formerNames,
  }
  assert.equal(textOf(stored), textOf(inMemory), 'the store differs from the memory')
  assert.deepEqual([state.unstored.size, state.substitute], [0, undefined])
}

const textOf = (value: unknown): string =>
  JSON.stringify(value, (_name, one: unknown) => {
    if (one instanceof Map) return Array.from(one).sort(([a], [b]) => (a < b ? -1 : 1))
    return typeof one === 'bigint' ? String(one) : one
  })
