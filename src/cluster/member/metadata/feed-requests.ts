/** A data server's requests to home servers: matches each with its reply, and assembles the reply's records. */
import { err, failure, ok, type Done, type MemberId } from '../../../platform/base/index.ts'
import type { MetadataFrame, MetadataQuery, MetadataRecord, MetadataReply } from '../../../protocol/wire/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'
import type { ServerTransport } from '../groups/transport.ts'

export type FeedReply = MetadataReply & { readonly records: readonly MetadataRecord[] }
export type FeedFrame = Exclude<MetadataFrame, { readonly type: 'metadataRequest' }>

type Request = { readonly since: number; readonly query: MetadataQuery; readonly timeoutMs: number }

export interface FeedRequests {
  /**
   * Sends a request. Its timeout restarts with each frame of the reply. Errors: no-leader (not sent), timed-out and
   * outcome-unknown.
   */
  send(to: MemberId, request: Request, done: Done<FeedReply>): void
  onFrame(from: MemberId, frame: FeedFrame): void
  /** Fails the requests to a peer whose connection has closed, or to all peers. */
  abandon(peer?: MemberId): void
}

type Pending = {
  readonly to: MemberId
  readonly timeoutMs: number
  readonly records: (readonly MetadataRecord[])[]
  readonly done: Done<FeedReply>
  timer: Timer
}

const NOT_SENT = failure('no-leader', 'this data server cannot reach any home server')
const NO_REPLY = failure(
  'timed-out',
  'the home server did not respond in time; whether a change took effect is unknown',
)
const LOST = failure('outcome-unknown', 'the reply of the home server was lost; a change may have taken effect')

export function createFeedRequests(
  { clock }: Pick<World, 'clock'>,
  transport: Pick<ServerTransport, 'send'>,
  incarnation: bigint,
): FeedRequests {
  const pending = new Map<number, Pending>()
  let lastId = 0

  const take = (id: number): Pending | undefined => {
    const request = pending.get(id)
    pending.delete(id)
    request?.timer.cancel()
    return request
  }
  const expire = (id: number, timeoutMs: number): Timer =>
    clock.setTimer(timeoutMs, () => take(id)?.done(err(NO_REPLY)))

  return {
    send(to, { since, query, timeoutMs }, done) {
      const id = ++lastId
      if (transport.send(to, { type: 'metadataRequest', incarnation, id, since, query }) !== 'sent')
        return done(err(NOT_SENT))
      return void pending.set(id, { to, timeoutMs, records: [], done, timer: expire(id, timeoutMs) })
    },
    onFrame(from, frame) {
      const request = frame.incarnation === incarnation ? pending.get(frame.id) : undefined
      if (request?.to !== from) return
      if (frame.type === 'metadataRecords') {
        request.records.push(frame.records)
        request.timer.cancel()
        request.timer = expire(frame.id, request.timeoutMs)
        return
      }
      take(frame.id)
      const records = request.records.flat()
      // A full send queue drops frames, and an update counts only as a whole.
      request.done(records.length === (frame.position?.records ?? 0) ? ok({ ...frame, records }) : err(LOST))
    },
    abandon(peer) {
      for (const [id, { to }] of Array.from(pending)) if (peer === undefined || to === peer) take(id)?.done(err(LOST))
    },
  }
}
