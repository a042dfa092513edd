/** Finds out whether a space has a queue, for a transaction that was given a job of `default`'s queue of that name. */
import { text } from '../../platform/base/index.ts'
import type { CallOptions } from '../rpc/index.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'
import { recordsOf, SETTINGS } from './key-layout.ts'
import { hasCode } from './session.ts'

export type HasQueue = (name: Uint8Array, options: CallOptions | undefined) => Promise<boolean>

const MAX_REMEMBERED = 1_000

/** A queue that was seen once stays known, because one without jobs or workers has no keys. */
export function createHasQueue(clientOf: () => StoreCalls): HasQueue {
  const seen = new Set<string>()
  return async (name, options) => {
    if (seen.has(text(name))) return true
    if (!(await hasKeys(clientOf(), name, options))) return false
    if (seen.size >= MAX_REMEMBERED) seen.clear()
    seen.add(text(name))
    return true
  }
}

async function hasKeys(client: StoreCalls, name: Uint8Array, options: CallOptions | undefined): Promise<boolean> {
  // Other keys under the queue's name may be the application's, as `orders/7` beside a queue `orders`.
  const { all, jobs, later, dead, done, segments, held, workers, schedules, ticks } = recordsOf(client, name)
  const views = [jobs, later, dead, done, segments, held, workers, schedules, ticks]
  const reads = views.map(async (view) => (await view.scan({ limit: 1, keysOnly: true, ...options }).all()).length > 0)
  reads.push(all.get(SETTINGS, options).then((entry) => entry !== undefined))
  const found = await Promise.all(
    reads.map(async (read) =>
      read.catch((error: unknown) => (hasCode(error, 'permission-denied') ? false : Promise.reject(error))),
    ),
  )
  return found.includes(true)
}
