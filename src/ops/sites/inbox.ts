/**
 * The receiving side of a link: keeps authenticated bundles until the replica can take them. A delta waits until the
 * replica covers its base, and a snapshot until all its pieces are here, so the replica stays causally closed.
 */
import { refuse, SkeinError } from '../../platform/base/index.ts'
import { MAX_HELD_RANGES, type HeldRange, type Payload, type VersionVector } from '../../protocol/wire/index.ts'
import { covers } from '../../replication/crdt/index.ts'
import { nameOf, type AgentContext } from './context.ts'
import { completeSnapshots, headerOf, openBundleStore, type Header } from './records.ts'
import type { ReplicaConnection, ReplicaStream } from './replica-stream.ts'

export interface Inbox {
  add(payload: Payload): Promise<void>
  /**
   * Imports what the replica can take, and drops what it has. With `isDrained`, it also drops the rest: bundles whose
   * predecessors were lost together with the other site's data.
   */
  importReady(isDrained: boolean): Promise<void>
  /** The waiting bundles, which the other site need not resend. */
  waitingRanges(): readonly HeldRange[]
  size(): number
}

export async function openInbox(
  context: AgentContext,
  replica: ReplicaConnection,
  onRefused: (name: string, reason: string) => void,
): Promise<Inbox> {
  const bundleStore = openBundleStore(context, 'in')
  const waiting = new Map((await bundleStore.load()).map((header) => [nameOf(header.id), header]))
  const inOrder = (): Header[] => Array.from(waiting.values()).sort((a, b) => a.id.number - b.id.number)

  const drop = async (headers: readonly Header[]): Promise<void> => {
    for (const { id } of headers) waiting.delete(nameOf(id))
    await bundleStore.delete(headers)
  }
  const messageOf = async (header: Header): Promise<Uint8Array> => {
    const payload = await bundleStore.read(header)
    if (payload !== undefined) return payload.message
    await drop([header])
    return refuse('data-corrupt', 'a bundle in the inbox is damaged', 'The other site will send it again.')
  }
  async function* messagesOf(pieces: readonly Header[]): AsyncGenerator<Uint8Array> {
    for (const piece of pieces) yield await messageOf(piece)
  }
  /** The bundles being imported, which are to blame if the replica rejects the import. */
  let inProgress: readonly Header[] = []
  const importing = async (headers: readonly Header[], imported: Promise<VersionVector>): Promise<VersionVector> => {
    inProgress = headers
    const vector = await imported
    inProgress = []
    await drop(headers)
    return vector
  }

  const importAll = async (stream: ReplicaStream, before: VersionVector): Promise<void> => {
    let vector = before
    // The latest snapshot first: it probably covers the others.
    for (const pieces of completeSnapshots(inOrder()).toReversed())
      if (!pieces.every(({ end }) => covers(vector, end)))
        vector = await importing(pieces, stream.importSnapshot(messagesOf(pieces)))
    for (let size = Infinity; waiting.size < size;) {
      size = waiting.size
      for (const header of inOrder()) {
        if (covers(vector, header.end)) await drop([header])
        else if (header.type === 'delta' && covers(vector, header.base))
          vector = await importing([header], stream.importDelta(await messageOf(header)))
      }
    }
  }

  return {
    async add(payload) {
      await bundleStore.write(payload)
      waiting.set(nameOf(payload.id), headerOf(payload))
    },
    async importReady(isDrained) {
      while (waiting.size > 0) {
        inProgress = []
        try {
          await replica.use(importAll)
          return isDrained ? await drop(inOrder()) : undefined
        } catch (error) {
          const [first] = inProgress
          if (first === undefined || !(error instanceof SkeinError) || error.code !== 'invalid-request') throw error
          onRefused(`bundle ${nameOf(first.id)}`, `the replica rejects it: ${error.message}`)
          await drop(inProgress)
        }
      }
    },
    waitingRanges() {
      const ranges: HeldRange[] = []
      const latest = new Map<bigint, { incarnation: bigint; number: number; last: number }>()
      for (const { id } of inOrder()) {
        const range = latest.get(id.incarnation)
        if (range?.last === id.number - 1) range.last++
        else {
          const newRange = { ...id, last: id.number }
          latest.set(id.incarnation, newRange)
          ranges.push(newRange)
        }
      }
      return ranges.slice(0, MAX_HELD_RANGES)
    },
    size: () => waiting.size,
  }
}
