/** The agent's requests to one replica of its own site, over an exchange stream. One request runs at a time. */
import { failure, refuse, SkeinError } from '../../platform/base/index.ts'
import type { Exchange } from '../../client/index.ts'
import type { CrdtMessage, VersionVector } from '../../protocol/wire/index.ts'
import { decodeCrdtMessage, encodeCrdtMessage, EXCHANGE_WINDOW } from '../../protocol/wire/index.ts'
import { covers } from '../../replication/crdt/index.ts'
import { sleep } from '../backup/index.ts'
import { tuningOf, vectorOf, type AgentContext } from './context.ts'

/** One message of a snapshot can take as long as merging all local entries. */
const MERGE_TIMEOUTS = 60
/** How long a replica may lack a marker that another replica has just taken. */
const MARKER_WAIT_MS = 3_000

export interface ReplicaStream {
  send(message: CrdtMessage): void
  next<Type extends CrdtMessage['type']>(...types: readonly Type[]): Promise<Extract<CrdtMessage, { type: Type }>>
  vector(): Promise<VersionVector>
  /** Imports an encoded `changes` message, and resolves with the version vector once it is durable. */
  importDelta(message: Uint8Array): Promise<VersionVector>
  /** Imports the encoded `cells` messages of a snapshot. */
  importSnapshot(messages: AsyncIterable<Uint8Array>): Promise<VersionVector>
  close(): void
}

export function streamOn(exchange: Exchange, timeoutMs: number): ReplicaStream {
  const expect = async <Type extends CrdtMessage['type']>(types: readonly Type[], ms: number) => {
    const decoded = decodeCrdtMessage(await exchange.next(ms))
    if (!decoded.ok) throw new SkeinError(decoded.error)
    const message = decoded.value
    if (types.includes(message.type as Type)) return message as Extract<CrdtMessage, { type: Type }>
    throw new SkeinError(
      failure(
        'protocol-error',
        `the replica sent the anti-entropy message "${message.type}" instead of "${types.join('" or "')}"`,
      ),
    )
  }
  const request = async (message: Uint8Array): Promise<VersionVector> => {
    exchange.send(message)
    return (await expect(['have'], timeoutMs)).vector
  }
  return {
    send: (message) => exchange.send(encodeCrdtMessage(message)),
    next: (...types) => expect(types, timeoutMs),
    vector: () => request(encodeCrdtMessage({ type: 'what', number: 0 })),
    importDelta: request,
    async importSnapshot(messages) {
      let sent = 0
      let acknowledged = 0
      for await (const message of messages) {
        while (sent - acknowledged >= EXCHANGE_WINDOW)
          ({ taken: acknowledged } = await expect(['more'], MERGE_TIMEOUTS * timeoutMs))
        exchange.send(message)
        sent++
      }
      for (;;) {
        const response = await expect(['more', 'have'], MERGE_TIMEOUTS * timeoutMs)
        if (response.type === 'have') return response.vector
      }
    },
    close: () => exchange.close(),
  }
}

/** Polls until the replica covers `wanted` or the time is up, and returns its latest version vector. */
export async function awaitVector(
  context: Pick<AgentContext, 'world' | 'tuning'>,
  stream: ReplicaStream,
  wanted: VersionVector,
  timeoutMs: number,
): Promise<VersionVector> {
  const { clock } = context.world
  const untilMs = clock.monotonicMs() + timeoutMs
  for (;;) {
    const vector = await stream.vector()
    if (covers(vector, wanted) || clock.monotonicMs() >= untilMs) return vector
    await sleep(context.world, tuningOf(context).pollMs)
  }
}

export interface ReplicaConnection {
  /** Runs `task` with a stream to a marked replica, and the version vector read on it. An error closes the stream. */
  use<T>(task: (stream: ReplicaStream, vector: VersionVector) => Promise<T>): Promise<T>
  close(): void
}

export function connectReplica(context: AgentContext): ReplicaConnection {
  const marker = vectorOf(context.marker)
  let stream: ReplicaStream | undefined
  let isClosed = false
  const drop = (): void => {
    stream?.close()
    stream = undefined
  }
  const reopen = async (): Promise<VersionVector> => {
    drop()
    if (!isClosed) stream = streamOn(await context.exchange(), tuningOf(context).timeoutMs)
    if (isClosed || stream === undefined) return refuse('stopping', 'cannot sync: the agent is stopping')
    const vector = await awaitVector(context, stream, marker, MARKER_WAIT_MS)
    if (covers(vector, marker)) return vector
    return refuse(
      'data-mismatch',
      'the space lacks the marker of this link: it was restored or created anew, or this is another cluster',
      'Check --endpoints. A site that has lost the space creates it empty and runs skein site join again.',
    )
  }
  return {
    async use(task) {
      try {
        // The stream may have broken while it was idle.
        const vector = (await stream?.vector().catch(() => undefined)) ?? (await reopen())
        return await task(stream ?? refuse('stopping', 'cannot sync: the agent is stopping'), vector)
      } catch (error) {
        drop()
        throw error
      }
    },
    close() {
      isClosed = true
      drop()
    },
  }
}
