/** Groups pending writes into batches and builds their push requests. */
import { localName, writeNameOf } from './mirror.ts'
import type { Records } from './records.ts'
import { note } from './records.ts'
import type { DeviceState } from './state.ts'
import { senderOf, setSender } from './senders.ts'
import type { Batch, Name, OwnWrite, PullNews, PushRequest, PushWrite, WriteName } from './types.ts'

const MOST_WRITES = 64
/** Limit on the base64 values of one batch. Servers accept requests up to 1.5 MiB. */
const MOST_CHARACTERS = 786_432

/** The server that sent the latest pull response. */
export type Target = Pick<PullNews, 'life' | 'server' | 'door'>

/** Returns undefined if nothing can be sent. While the store is failed, persisted writes are held back. */
export function nextBatch(state: DeviceState, { life, server, door }: Target, records: Records): Batch | undefined {
  const ids: number[] = []
  let size = 0
  for (const write of state.writes.values()) {
    if (write.name !== undefined || (state.hasFailed && !state.unstored.has(write.id))) continue
    size += write.value.length
    if (ids.length === MOST_WRITES || (ids.length > 0 && size > MOST_CHARACTERS)) break
    ids.push(write.id)
  }
  if (ids.length === 0) return undefined
  const { device, number, attempt: last } = senderOf(state)
  const attempt = last + 1
  setSender(state, device, { attempt })
  const batch = { device, life, server, door, attempt, number: number + 1, ids }
  note.identity(records, state.identity)
  note.batch(records, batch)
  return batch
}

export function requestOf(state: DeviceState, { ids, ...batch }: Batch): PushRequest {
  const sent = ids.flatMap((id) => state.writes.get(id) ?? [])
  return { ...batch, writes: sent.map((write) => asSent(state, write, ids)) }
}

function asSent(state: DeviceState, write: OwnWrite, ids: readonly number[]): PushWrite {
  const { cell, kind, value, amount, timeMs } = write
  const names: WriteName[] = []
  const own: number[] = []
  for (const name of seenBy(state, write, ids).names) {
    const known = writeNameOf(name)
    if (known === undefined) own.push(ids.findIndex((id) => localName(id) === name))
    else names.push(known)
  }
  return { cell, kind, value, amount, timeMs, seen: names, own }
}

/** A write's causal context, as dots and ids within its batch. A held-back write is replaced by its own context. */
export function seenBy(
  { writes }: Pick<DeviceState, 'writes'>,
  write: OwnWrite,
  ids: readonly number[],
): { readonly names: ReadonlySet<Name>; readonly waiting: readonly OwnWrite[] } {
  const inBatch = new Set(ids.map(localName))
  const found = new Set<Name>()
  const looked = new Set([write])
  for (const { seen } of looked)
    for (const name of seen) {
      const waiting = inBatch.has(name) ? undefined : writes.get(Number(name.slice(1)))
      if (writeNameOf(name) !== undefined || inBatch.has(name)) found.add(name)
      else if (waiting !== undefined) looked.add(waiting)
    }
  const [, ...waiting] = looked
  return { names: found, waiting }
}
