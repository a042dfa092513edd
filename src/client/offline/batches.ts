/** Groups pending writes into batches and builds their push requests. */
import { localName, writeNameOf } from './cache.ts'
import { stage, type Records } from './records.ts'
import type { OfflineState } from './state.ts'
import { senderOf, setSender } from './client-ids.ts'
import type { Batch, Name, LocalWrite, PullUpdate, PushRequest, PushWrite, WriteDot } from './types.ts'

const MAX_BATCH_WRITES = 64
/** Limit on the base64 values of one batch. Servers accept requests up to 1.5 MiB. */
const MAX_BATCH_CHARACTERS = 786_432

/** The server that sent the latest pull response. */
export type Target = Pick<PullUpdate, 'life' | 'server' | 'door'>

/** Builds the next batch of writes to push, if any. After a local storage failure it takes only in-memory writes. */
export function nextBatch(state: OfflineState, { life, server, door }: Target, records: Records): Batch | undefined {
  const ids: number[] = []
  let size = 0
  for (const write of state.writes.values()) {
    if (write.name !== undefined || (state.hasFailed && !state.unstored.has(write.id))) continue
    size += write.value.length
    if (ids.length === MAX_BATCH_WRITES || (ids.length > 0 && size > MAX_BATCH_CHARACTERS)) break
    ids.push(write.id)
  }
  if (ids.length === 0) return undefined
  const { device, number, attempt: last } = senderOf(state)
  const attempt = last + 1
  setSender(state, device, { attempt })
  const batch = { device, life, server, door, attempt, number: number + 1, ids }
  stage.identity(records, state.identity)
  stage.batch(records, batch)
  return batch
}

export function requestOf(state: OfflineState, { ids, ...batch }: Batch): PushRequest {
  const sent = ids.flatMap((id) => state.writes.get(id) ?? [])
  return { ...batch, writes: sent.map((write) => toPushWrite(state, write, ids)) }
}

function toPushWrite(state: OfflineState, write: LocalWrite, ids: readonly number[]): PushWrite {
  const { cell, kind, value, amount, timeMs } = write
  const names: WriteDot[] = []
  const own: number[] = []
  for (const name of causalContextOf(state, write, ids).names) {
    const known = writeNameOf(name)
    if (known === undefined) own.push(ids.findIndex((id) => localName(id) === name))
    else names.push(known)
  }
  return { cell, kind, value, amount, timeMs, seen: names, own }
}

/**
 * A write's causal context: server-assigned dots, and ids of writes in the same batch. An unsent write outside the
 * batch is replaced by its own context.
 */
export function causalContextOf(
  { writes }: Pick<OfflineState, 'writes'>,
  write: LocalWrite,
  ids: readonly number[],
): { readonly names: ReadonlySet<Name>; readonly waiting: readonly LocalWrite[] } {
  const inBatch = new Set(ids.map(localName))
  const found = new Set<Name>()
  const visited = new Set([write])
  for (const { seen } of visited)
    for (const name of seen) {
      const waiting = inBatch.has(name) ? undefined : writes.get(Number(name.slice(1)))
      if (writeNameOf(name) !== undefined || inBatch.has(name)) found.add(name)
      else if (waiting !== undefined) visited.add(waiting)
    }
  const [, ...waiting] = visited
  return { names: found, waiting }
}
