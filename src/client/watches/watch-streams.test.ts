/** Tests the multiplexed watch stream against fake servers. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { WatchRequest, WatchResponse } from '../../protocol/etcd/index.ts'
import { WATCH_REQUEST, WATCH_RESPONSE } from '../../protocol/etcd/index.ts'
import { redirectToCancelReason } from '../../protocol/wire/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import type { ServerConnection, StreamHandlers } from '../rpc/connection.ts'
import { createKnownCluster, type KnownCluster } from '../rpc/cluster-identity.ts'
import type { Watch } from '../base/types.ts'
import { createSignals } from '../rpc/cancellation.ts'
import { openWatch } from './watch.ts'
import { createWatchStreams } from '../rpc/watch-streams.ts'

/** One stream, as its server sees it. */
type Served = {
  readonly server: string
  readonly asked: WatchRequest[]
  isCancelled: boolean
  answer(response: Partial<WatchResponse>): void
  end(): void
}

type Play = {
  readonly streams: Served[]
  readonly watch: (key: string, startRevision?: number) => Watch
  readonly settle: (ms?: number) => Promise<void>
  /** The client's last seen response header, and the revision that a linearizable read returns. */
  readonly cluster: KnownCluster
  confirmed: number | undefined
}

/** Servers `a` and `b`. `serve` may answer each request. */
async function play(
  serve: (stream: Served, request: WatchRequest) => void,
  body: (play: Play) => Promise<void>,
): Promise<void> {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { world } = simulation.process('client')
  const streams: Served[] = []
  const connections = ['a', 'b'].map((server): ServerConnection => ({
    address: server,
    call: () => () => false,
    stream(_asked, opened, handlers: StreamHandlers) {
      const served: Served = {
        server,
        asked: [],
        isCancelled: false,
        answer: (response) => world.clock.setTimer(1, () => !served.isCancelled && handlers.onMessage(whole(response))),
        end: () => handlers.onEnd({ status: { code: 14, message: 'gone' }, outcome: 'unknown', message: undefined }),
      }
      streams.push(served)
      world.clock.setTimer(1, () =>
        opened({
          send(message) {
            const request = WATCH_REQUEST.decode(message)
            assert.ok(request.ok)
            served.asked.push(request.value)
            serve(served, request.value)
            return true
          },
          halfClose() {},
          pause() {},
          resume() {},
          cancel() {},
        }),
      )
      return () => (served.isCancelled = true)
    },
    ensureHandshake() {},
    resetHandshake() {},
    close() {},
  }))
  const mux = createWatchStreams({
    // Like real credentials: refresh the token if it is unknown or the error is ambiguous.
    world,
    connections,
    renew: (why, isVague) => isVague === true || why.message.includes('invalid auth token'),
    choose: (avoid) => (avoid === undefined ? 0 : (avoid + 1) % 2),
    authorize: (done) => done(new Map()),
  })
  const cluster = createKnownCluster(world.clock)
  const revisionNow = async (): Promise<number | undefined> => {
    await simulation.sleep(5)
    return played.confirmed
  }
  const host = { signals: createSignals(), cluster, revisionNow }
  const played: Play = {
    streams,
    cluster,
    confirmed: undefined,
    watch: (key, startRevision) => openWatch(mux, host, { key, ...(startRevision !== undefined && { startRevision }) }),
    settle: async (ms = 50) => simulation.sleep(ms),
  }
  await simulation.runAsync(async () => {
    await body(played)
    mux.close()
  })
}

const HEADER = { clusterId: 1n, memberId: 1n, revision: 10, raftTerm: 1 }
const CHILD = {
  name: 'users.3',
  clusterId: 3n,
  wanted: 3,
  copies: [],
  leader: 0n,
  dataServers: [],
  isAvailable: false,
  sizeBytes: 0,
  writesAndOne: 0,
  leadZone: '',
  partOf: 'users',
  partStart: utf8('k'),
  partEnd: utf8(''),
  cutFrom: '',
  cutWhy: '',
}
function whole(response: Partial<WatchResponse>): Uint8Array {
  return WATCH_RESPONSE.encode({
    header: HEADER,
    watchId: 0,
    created: false,
    canceled: false,
    compactRevision: 0,
    cancelReason: '',
    fragment: false,
    events: [],
    ...response,
  })
}
const put = (key: string, modRevision: number, value = 'x'): WatchResponse['events'][number] => ({
  type: 0,
  kv: { key: utf8(key), value: utf8(value), createRevision: modRevision, modRevision, version: 1, lease: 0n },
})

/** Answers every request. Ids count up from `first` on each stream. */
function obliging(first = 100): (stream: Served, request: WatchRequest) => void {
  return (stream, request) => {
    const id = first + stream.asked.filter(({ type }) => type === 'create').length
    if (request.type === 'create') stream.answer({ created: true, watchId: id })
    if (request.type === 'cancel') stream.answer({ canceled: true, watchId: request.cancel.watchId })
    if (request.type === 'progress') stream.answer({ watchId: -1 })
  }
}

const creates = ({ asked }: Served): number[] =>
  asked.flatMap((request) => (request.type === 'create' ? [request.create.startRevision] : []))
const cancels = ({ asked }: Served): number[] =>
  asked.flatMap((request) => (request.type === 'cancel' ? [request.cancel.watchId] : []))
const next = async (watch: Watch) => watch[Symbol.asyncIterator]().next()

describe('multiplexed watch streams', () => {
  test('watches share one stream, which closes with the last of them', async () => {
    await play(obliging(), async ({ streams, watch, settle }) => {
      const watches = Array.from({ length: 20 }, (_, i) => watch(`k${i}`))
      await Promise.all(watches.map(async ({ started }) => started))
      assert.equal(streams.length, 1)
      streams[0]?.answer({ watchId: 103, events: [put('k2', 11)] })
      assert.equal((await next(watches[2] as Watch)).value?.revision, 11)
      for (const one of watches.slice(1)) one.close()
      assert.deepEqual([cancels(streams[0] as Served).length, streams[0]?.isCancelled], [19, false])
      watches[0]?.close()
      await settle()
      assert.equal(streams[0]?.isCancelled, true)
      await watch('again').started
      assert.equal(streams.length, 2)
    })
  })

  test('a silent watch requests progress, and leaves a server that does not answer', async () => {
    let isHung = false
    const serve: Parameters<typeof play>[0] = (stream, request) =>
      isHung && stream.server === 'a' ? undefined : obliging()(stream, request)
    await play(serve, async ({ streams, watch, settle }) => {
      await watch('k').started
      for (let revision = 11; revision < 20; revision++) {
        streams[0]?.answer({ watchId: 101, events: [put('k', revision)] })
        await settle(3_000)
      }
      assert.equal(streams[0]?.asked.length, 1, 'a stream with events needs no request')
      await settle(60_000)
      assert.equal(streams.length, 1)
      isHung = true
      await settle(12_100)
      assert.deepEqual([streams[1]?.server, creates(streams[1] as Served)], ['b', [20]])
    })
  })

  test('after a failover, each watch resumes from its own next revision', async () => {
    await play(obliging(), async ({ streams, watch, settle }) => {
      const [one, other] = [watch('k'), watch('m', 5)]
      await Promise.all([one.started, other.started])
      streams[0]?.answer({ watchId: 101, events: [put('k', 20)] })
      streams[0]?.answer({ watchId: 102, fragment: true, events: [put('m', 30)] })
      assert.equal((await next(one)).value?.revision, 20)
      streams[0]?.end()
      await settle()
      assert.deepEqual([streams.length, streams[1]?.server, creates(streams[1] as Served)], [2, 'b', [21, 5]])
      // A partly received batch is delivered once, in full.
      streams[1]?.answer({ watchId: 102, events: [put('m', 30), put('n', 30)] })
      assert.deepEqual((await next(other)).value?.events.length, 2)
    })
  })

  test('a redirect from a lagging replica does not move a watch back before its start', async () => {
    await play(obliging(), async ({ streams, watch }) => {
      const [ahead, behind] = [watch('k', 50), watch('m', 5)]
      await Promise.all([ahead.started, behind.started])
      const cancelReason = redirectToCancelReason({ part: CHILD, revision: HEADER.revision })
      for (const watchId of [101, 102]) streams[0]?.answer({ watchId, canceled: true, cancelReason })
      const resumesAt = async (one: Watch) => next(one).catch((error: SkeinError) => error.details['next'])
      assert.deepEqual(await Promise.all([ahead, behind].map(resumesAt)), [50, HEADER.revision + 1])
    })
  })

  test('a changed cluster id fails a watch, unless it starts from revision 1', async () => {
    let clusterId = 1n
    const serve = (stream: Served, request: WatchRequest): void => {
      if (request.type !== 'create') return
      stream.answer({ header: { ...HEADER, clusterId }, created: true, watchId: 100 + stream.asked.length })
    }
    await play(serve, async ({ streams, watch, cluster, settle }) => {
      cluster.observe({ header: HEADER })
      const [idle, fromRead, fromFirst] = [watch('i'), watch('r', 11), watch('f', 1)]
      await Promise.all([idle.started, fromRead.started, fromFirst.started])
      clusterId = 2n
      streams[0]?.end()
      await settle()
      for (const old of [idle, fromRead, fromFirst])
        await assert.rejects(next(old), {
          code: 'wrong-cluster',
          message: /began in cluster 1, but the endpoint now belongs to cluster 2/,
        })
      // A read before the change of clusters counts as well.
      await assert.rejects(next(watch('r', 11)), { code: 'wrong-cluster' })
      const anew = watch('f', 1)
      await anew.started
      streams.at(-1)?.answer({ watchId: 101, events: [put('f', 2)] })
      assert.equal((await next(anew)).value?.revision, 2)
    })
  })

  test('distinguishes a recreated cluster with the same id from a lagging server', async () => {
    const serve = (stream: Served, request: WatchRequest): void => {
      const revision = stream.server === 'a' ? 10 : 4
      if (request.type === 'create')
        stream.answer({ header: { ...HEADER, revision }, created: true, watchId: 100 + stream.asked.length })
    }
    for (const [confirmed, goesOn] of [
      [10, true],
      [undefined, true],
      [4, false],
    ] as const)
      await play(serve, async (played) => {
        const { streams, watch, settle } = played
        played.confirmed = confirmed
        const one = watch('k')
        await one.started
        streams[0]?.end()
        await settle()
        streams[1]?.answer({ watchId: 101, events: [put('k', 11)] })
        if (goesOn) assert.equal((await next(one)).value?.revision, 11)
        else await assert.rejects(next(one), { code: 'wrong-cluster', message: /reached revision 10, .* only at 4/ })
      })
  })

  test('a watch without a start revision skips what the client has seen, unless the cluster was recreated', async () => {
    let header = { ...HEADER, revision: 4 }
    const serve = (stream: Served, request: WatchRequest): void => {
      const watchId = 100 + stream.asked.length
      if (request.type === 'create') stream.answer({ header, created: true, watchId })
      else if (request.type === 'cancel') stream.answer({ header, canceled: true, watchId: request.cancel.watchId })
    }
    await play(serve, async (played) => {
      const { streams, watch, cluster, settle } = played
      cluster.observe({ header: HEADER })
      // A lagging server responds last, and creates the watch.
      cluster.observe({ header })
      played.confirmed = 10
      const lagging = watch('k')
      assert.equal(await lagging.started, 10)
      for (const revision of [5, 10, 11]) streams[0]?.answer({ watchId: 101, events: [put('k', revision)] })
      assert.equal((await next(lagging)).value?.revision, 11)
      await settle()

      // The cluster was recreated with the same id. Everything since the watch was requested is delivered.
      played.confirmed = 6
      const anew = watch('n')
      await anew.started
      streams[0]?.answer({ header, watchId: 102, events: [put('n', 5)] })
      await settle()
      assert.deepEqual(creates(streams[0] as Served), [0, 0, 5])
      streams[0]?.answer({ header, watchId: 104, events: [put('n', 5)] })
      assert.equal((await next(anew)).value?.revision, 5)
      const later = watch('l')
      await later.started
      streams[0]?.answer({ watchId: 105, events: [put('l', 7)] })
      assert.equal((await next(later)).value?.revision, 7)

      // Revisions of another cluster say nothing about this one.
      cluster.observe({ header: HEADER })
      header = { ...header, clusterId: 2n }
      const elsewhere = watch('e')
      await elsewhere.started
      streams[0]?.answer({ header, watchId: 106, events: [put('e', 5)] })
      assert.equal((await next(elsewhere)).value?.revision, 5)
    })
  })

  test('refreshes the token once when an older etcd reports it as “permission denied”', async () => {
    let unknown = 1
    const serve = (stream: Served, request: WatchRequest): void => {
      const denied = { created: true, canceled: true, cancelReason: 'etcdserver: permission denied' }
      const isForbidden = request.type === 'create' && text(request.create.key) === 'forbidden'
      if (isForbidden || unknown-- > 0) stream.answer(denied)
      else obliging()(stream, request)
    }
    await play(serve, async ({ streams, watch }) => {
      await watch('k').started
      assert.deepEqual(
        streams.map(({ server }) => server),
        ['a', 'a'],
        'the server is well',
      )
      await assert.rejects(watch('forbidden').started, { code: 'permission-denied' })
      assert.equal(streams.length, 3)
    })
  })

  test('a watch whose tokens are always rejected fails without affecting others', async () => {
    const refused = { created: true, canceled: true, watchId: -1, cancelReason: 'etcdserver: invalid auth token' }
    const serve = (stream: Served, request: WatchRequest): void => {
      if (request.type === 'create' && text(request.create.key) === 'refused') stream.answer(refused)
      else obliging()(stream, request)
    }
    await play(serve, async ({ streams, watch, settle }) => {
      const other = watch('k')
      await other.started
      await assert.rejects(watch('refused').started, { code: 'authentication-failed' })
      assert.ok(streams.length > 2 && streams.length < 10, `${streams.length} streams`)
      await settle()
      streams.at(-1)?.answer({ watchId: 101, events: [put('k', 11)] })
      assert.equal((await next(other)).value?.revision, 11)
    })
  })

  test('a watch that a server without a leader refuses moves to another', async () => {
    const cancelReason = 'skein: this server knows no leader; as far as it knows, the token has expired: log in again'
    const serve = (stream: Served, request: WatchRequest): void => {
      if (stream.server === 'a') stream.answer({ created: true, canceled: true, watchId: -1, cancelReason })
      else obliging()(stream, request)
    }
    await play(serve, async ({ streams, watch }) => {
      await watch('k').started
      assert.equal(streams.map(({ server }) => server).join(), 'a,b')
    })
  })

  test('a watch that every server refuses for lack of a leader backs off, although another is established', async () => {
    const cancelReason = 'skein: this server knows no leader; as far as it knows, the token has expired: log in again'
    const serve = (stream: Served, request: WatchRequest): void => {
      const isRefused = request.type === 'create' && text(request.create.key) === 'refused'
      if (isRefused) stream.answer({ created: true, canceled: true, watchId: -1, cancelReason })
      else obliging()(stream, request)
    }
    await play(serve, async ({ streams, watch, settle }) => {
      watch('k')
      watch('refused')
      await settle(5_000)
      assert.ok(streams.length > 2 && streams.length < 30, `${streams.length} streams`)
    })
  })

  test('a rejected or compacted watch does not affect others', async () => {
    const serve = (stream: Served, request: WatchRequest): void => {
      const why = ['', 'no', 'skein: this server has 200000 watches and takes no more']
      const from = request.type === 'create' ? request.create.startRevision : 0
      if (from === 1 || from === 2)
        stream.answer({ created: true, canceled: true, watchId: -1, cancelReason: why[from] as string })
      else obliging()(stream, request)
    }
    await play(serve, async ({ streams, watch }) => {
      const [first, refused, last, another] = [watch('a'), watch('b', 1), watch('c', 3), watch('d', 2)]
      await assert.rejects(refused.started, { code: 'invalid-request' })
      await assert.rejects(another.started, { code: 'too-many-requests', retryable: true })
      await Promise.all([first.started, last.started])
      streams[0]?.answer({ watchId: 103, canceled: true, compactRevision: 7 })
      await assert.rejects(next(last), (error) => error instanceof SkeinError && error.details['compactRevision'] === 7)
      streams[0]?.answer({ watchId: 101, events: [put('a', 12)] })
      assert.equal((await next(first)).value?.revision, 12)
      assert.equal(streams.length, 1)
      assert.deepEqual(cancels(streams[0] as Served), [103])
    })
  })

  test('a slow reader’s watch is paused and resumed without losing events', async () => {
    await play(obliging(), async ({ streams, watch, settle }) => {
      const [slow, quick] = [watch('s'), watch('q')]
      await Promise.all([slow.started, quick.started])
      const [stream] = streams as [Served]
      const large = 'x'.repeat(300_000)
      for (let i = 0; i < 6; i++) stream.answer({ watchId: 101, events: [put('s', 11 + i, large)] })
      stream.answer({ watchId: 102, events: [put('q', 17)] })
      assert.equal((await next(quick)).value?.revision, 17)
      await settle()
      assert.deepEqual(cancels(stream), [101])
      // Events in flight during the cancellation are kept.
      for (let i = 0; i < 6; i++) assert.equal((await next(slow)).value?.revision, 11 + i)
      await settle()
      assert.deepEqual(creates(stream), [0, 0, 17])
      stream.answer({ watchId: 103, events: [put('s', 18)] })
      assert.equal((await next(slow)).value?.revision, 18)
      assert.equal(streams.length, 1)
    })
  })

  test('one revision may have any number of events', async () => {
    await play(obliging(), async ({ streams, watch }) => {
      const many = watch('k')
      await many.started
      const event = put('k', 11)
      streams[0]?.answer({ watchId: 101, events: Array.from({ length: 200_000 }, () => event) })
      assert.equal((await next(many)).value?.events.length, 200_000)
    })
  })

  test('keeps failing over from unresponsive servers', async () => {
    await play(
      (stream, request) => stream.server === 'b' && obliging()(stream, request),
      async ({ streams, watch }) => {
        await watch('k').started
        assert.deepEqual(
          streams.map(({ server }) => server),
          ['a', 'b'],
        )
      },
    )
  })

  test('a watch closed during creation is cancelled once established', async () => {
    await play(obliging(), async ({ streams, watch, settle }) => {
      const [kept, closed] = [watch('k'), watch('c')]
      await settle(1.5)
      closed.close()
      await kept.started
      await settle()
      assert.deepEqual(cancels(streams[0] as Served), [102])
    })
  })
})
