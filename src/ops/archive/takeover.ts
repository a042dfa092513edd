/** Takes an archive from its owner: asks for it, and claims it once the owner has closed it, or stays silent. */
import type { ArchiveState } from '../../protocol/wire/index.ts'
import { REQUEST_WAIT_MS } from './record-log.ts'
import {
  NO_CONTENT,
  refuseWriter,
  type Head,
  type NewRecord,
  type ServerArchive,
  type StoredRecord,
} from './server-archive.ts'
import { sleep } from './waits.ts'

const POLL_MS = 100

export type Takeover = {
  readonly archive: ServerArchive
  readonly id: string
  /** Gets each record that the owner still writes. */
  readonly onRecord: (record: StoredRecord) => Promise<void>
  readonly onWait: () => void
  /**
   * Runs before each attempt to claim, and resolves with what the claim changes. `isHandover`: the owner has answered the
   * request by closing the archive, so nothing is missing.
   */
  readonly prepare: (
    head: Head,
    isHandover: boolean,
  ) => Promise<Partial<ArchiveState> & Partial<Pick<NewRecord, 'holes'>>>
}

/** Throws `data-in-use` if the owner refuses, or another server is first. */
export async function takeOver({ archive, id, onRecord, onWait, prepare }: Takeover, start: Head): Promise<void> {
  const { world, of } = archive.files
  let head = start
  let request: { readonly number: number; silentSinceMs: number } | undefined
  let closedAt = start.state.isClosed ? start.number : undefined
  let isFirst = true
  const append = async (record: Omit<NewRecord, 'writer'>): Promise<StoredRecord> => {
    const own = { ...record, writer: id }
    const winner = await (isFirst ? archive.appendFirst(head, own) : archive.append(head, own))
    isFirst &&= winner.writer !== id
    return winner
  }
  for (;;) {
    let next: StoredRecord | undefined
    const isSilent = request !== undefined && world.clock.monotonicMs() - request.silentSinceMs > REQUEST_WAIT_MS
    if (head.state.isClosed || isSilent) {
      const isHandover = request !== undefined && closedAt !== undefined && closedAt > request.number
      const { holes = [], ...changes } = await prepare(head, isHandover)
      const state = { ...head.state, ...changes, owner: id, isClosed: false }
      next = await append({ ...NO_CONTENT, type: 'claim', state, holes })
    } else if (request === undefined) next = await append({ ...NO_CONTENT, type: 'request', state: head.state })
    else {
      onWait()
      await sleep(world, POLL_MS)
      next = await archive.record(head.number + 1, true)
    }
    if (next === undefined) continue
    if (next.writer === id && next.type === 'claim') return
    // Without conditional writes, any other record shows a second server.
    const isAnswer = request !== undefined || of.isSingleWriter
    if (next.type === 'claim' || (isAnswer && next.writer !== id && next.type !== 'request' && next.type !== 'leaving'))
      refuseWriter(
        'data-in-use',
        `another server is running, and writes the archive in ${of.location}`,
        'A copy, as for staging, needs a target of its own. For deploys that overlap without a volume, set `backup.handOver`.',
      )
    head = next
    closedAt = next.state.isClosed ? (closedAt ?? next.number) : undefined
    await onRecord(next)
    const nowMs = world.clock.monotonicMs()
    if (next.writer === id) request = { number: next.number, silentSinceMs: nowMs }
    else if (request !== undefined && next.type === 'leaving') request.silentSinceMs = nowMs
  }
}
