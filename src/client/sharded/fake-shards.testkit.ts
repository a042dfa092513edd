/**
 * A fake server with a sharded space that tests can split. It redirects like a real one. Keys and values are strings.
 */
import assert from 'node:assert/strict'
import { text, utf8 } from '../../platform/base/index.ts'
import { createSimulation, type Simulation } from '../../lab/index.ts'
import type { KeyValue, WatchResponse } from '../../protocol/etcd/index.ts'
import {
  PUT_REQUEST,
  RANGE_REQUEST,
  WATCH_REQUEST,
  PUT_RESPONSE,
  RANGE_RESPONSE,
  WATCH_RESPONSE,
} from '../../protocol/etcd/index.ts'
import { openPort, type Call, type StreamCall, type StreamHandlers } from '../../api/listener/index.ts'
import { OPTIONS } from '../../api/listener/listener.testkit.ts'
import type { SpaceView } from '../../protocol/wire/index.ts'
import {
  SHARDS_REQUEST,
  DESCRIBE_PATH,
  DESCRIBE_RESPONSE,
  encodeShardRedirect,
  SPACES_RESPONSE,
  MOVED_METADATA,
  redirectToCancelReason,
  SPACE_METADATA,
  SPACE_PATHS,
} from '../../protocol/wire/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { connectClient, type Client } from '../index.ts'

type Handoff = { readonly child: FakeShard; readonly start: string; readonly end: string; readonly revision: number }
type Watcher = { readonly call: StreamCall; readonly id: number; readonly from: string; readonly to: string }

export type FakeShard = {
  readonly name: string
  readonly id: bigint
  readonly start: string
  /** Empty if the shard's range is unbounded. */
  end: string
  revision: number
  isOpen: boolean
  isListed: boolean
  /** The id in redirects to this shard, if their server has a stale catalogue. */
  redirectId?: bigint
  readonly changes: { readonly revision: number; readonly key: string; readonly value: string }[]
  readonly handoffs: Handoff[]
  readonly watchers: Set<Watcher>
  /** The revision of each applied write, by session and sequence number. */
  readonly written: Map<string, number>
}

export type FakeCluster = {
  readonly simulation: Simulation
  readonly client: Client
  readonly parts: FakeShard[]
  /** The log of shard requests, such as `users.2 Put a/1`. */
  readonly asked: string[]
  /** Scripts the next write attempts: whether each is applied, and whether its response is lost. */
  readonly fates: { readonly takesEffect: boolean; readonly isLost: boolean }[]
  /** Splits a shard at `at`. The child serves requests at once unless `isOpen` is false. */
  cut(at: string, isOpen?: boolean, redirectId?: bigint): FakeShard
  put(key: string, value: string): void
}

const NAME = 'users'
const SERVER = 'server:1'
const NO_WATCH = -1
const PARTS_FROM = 2

const isIn = (key: string, { start, end }: { readonly start: string; readonly end: string }): boolean =>
  key >= start && (end === '' || key < end)
const meets = (from: string, to: string, { start, end }: Pick<Handoff, 'start' | 'end'>): boolean =>
  (end === '' || from < end) && (to === '\0' || to > start)

const viewOf = ({ name, id, start, end }: FakeShard): SpaceView => ({
  name,
  clusterId: id,
  wanted: 1,
  copies: [],
  leader: 0n,
  dataServers: [],
  isAvailable: false,
  sizeBytes: 0,
  writesAndOne: 0,
  leadZone: '',
  partOf: NAME,
  partStart: utf8(start),
  partEnd: utf8(end),
  cutFrom: '',
  cutWhy: '',
})

function partFrom(number: number, start: string, end: string, revision: number): FakeShard {
  const [name, id] = [`${NAME}.${number}`, BigInt(number * 100)]
  const lists = { changes: [], handoffs: [], watchers: new Set<Watcher>(), written: new Map<string, number>() }
  return { name, id, start, end, revision, isOpen: true, isListed: true, ...lists }
}

const kvOf = ({ revision, key, value }: FakeShard['changes'][number]): KeyValue => ({
  key: utf8(key),
  value: utf8(value),
  createRevision: revision,
  modRevision: revision,
  version: 1,
  lease: 0n,
})

function tellWatcher(part: FakeShard, { call, id }: Pick<Watcher, 'call' | 'id'>, more: Partial<WatchResponse>): void {
  const header = { clusterId: part.id, memberId: 1n, revision: part.revision, raftTerm: 1 }
  const none = { created: false, canceled: false, compactRevision: 0, cancelReason: '', fragment: false, events: [] }
  call.send(WATCH_RESPONSE.encode({ header, watchId: id, ...none, ...more }))
}

const movedTo = ({ child, revision }: Handoff): string =>
  redirectToCancelReason({ part: { ...viewOf(child), clusterId: child.redirectId ?? child.id }, revision })

function changePart(part: FakeShard, key: string, value: string): number {
  const change = { revision: ++part.revision, key, value }
  part.changes.push(change)
  for (const one of part.watchers)
    if (meets(one.from, one.to, { start: key, end: `${key}\0` }))
      tellWatcher(part, one, { events: [{ type: 0, kv: kvOf(change) }] })
  return change.revision
}

/** Rejects the call and returns true if the shard is not open or does not own the keys. */
function refuses(part: FakeShard, call: Call, from: string, to: string): boolean {
  const fail = (code: string, moved?: string): boolean => {
    const metadata = new Map([['skein-code', code], ...(moved === undefined ? [] : [[MOVED_METADATA, moved] as const])])
    call.fail({ code: 9, message: code, metadata })
    return true
  }
  if (!part.isOpen) return fail('transfer-in-progress')
  const handoff = part.handoffs.find((one) => meets(from, to, one))
  if (handoff !== undefined)
    return fail('part-moved', encodeShardRedirect({ part: viewOf(handoff.child), revision: handoff.revision }))
  return isIn(from, part) ? false : fail('part-moved')
}

function createWatch(part: FakeShard, call: StreamCall, message: Uint8Array, id: number): void {
  const request = WATCH_REQUEST.decode(message)
  assert.ok(request.ok)
  if (request.value.type !== 'create') return
  const { key, rangeEnd, startRevision } = request.value.create
  const from = text(key)
  const one = { call, id, from, to: rangeEnd.length === 0 ? `${from}\0` : text(rangeEnd) }
  const handoff = part.handoffs.findLast((given) => meets(one.from, one.to, given))
  if (handoff !== undefined && (startRevision === 0 || startRevision > handoff.revision)) {
    const watch = { call, id: NO_WATCH }
    return tellWatcher(part, watch, { created: true, canceled: true, cancelReason: movedTo(handoff) })
  }
  tellWatcher(part, one, { created: true })
  const isMissed = ({ revision, key: changed }: FakeShard['changes'][number]): boolean =>
    startRevision > 0 && revision >= startRevision && meets(one.from, one.to, { start: changed, end: `${changed}\0` })
  const events = part.changes.filter(isMissed).map((change) => ({ type: 0, kv: kvOf(change) }))
  if (events.length > 0) tellWatcher(part, one, { events })
  if (handoff === undefined) return void part.watchers.add(one)
  return tellWatcher(part, one, { canceled: true, cancelReason: movedTo(handoff) })
}

/** Runs a test with one client against the fake server. */
export async function withFakeShards(body: (played: FakeCluster) => Promise<void>): Promise<void> {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const parts = [partFrom(PARTS_FROM, '', '', 10)]
  const asked: string[] = []
  const fates: FakeCluster['fates'] = []
  let watchId = 0

  const partOf = ({ metadata }: Pick<Call, 'metadata'>): FakeShard =>
    parts.find(({ name }) => name === metadata.get(SPACE_METADATA)) ?? assert.fail('every call names a part')
  const describe = (_message: Uint8Array, call: Call): void => {
    const part = parts.find(({ name }) => name === call.metadata.get(SPACE_METADATA))
    call.respond([DESCRIBE_RESPONSE.encode({ clusterId: part?.id ?? 1n, memberId: 1n, appliedIndex: 5 })])
  }
  const list = (message: Uint8Array, call: Call): void => {
    assert.ok(SHARDS_REQUEST.decode(message).ok)
    const listed = parts.filter(({ isListed }) => isListed).toSorted((a, b) => (a.start < b.start ? -1 : 1))
    call.respond([SPACES_RESPONSE.encode({ spaces: listed.map(viewOf), drained: [] })])
  }
  const put = (message: Uint8Array, call: Call): void => {
    const [part, request] = [partOf(call), PUT_REQUEST.decode(message)]
    assert.ok(request.ok)
    const key = text(request.value.key)
    asked.push(`${part.name} Put ${key}`)
    const session = `${call.metadata.get('skein-session')} ${call.metadata.get('skein-seq')}`
    assert.ok(session.includes(part.id.toString(16)), 'each part has sessions of its own')
    const known = part.written.get(session)
    const { takesEffect, isLost } = fates.shift() ?? { takesEffect: true, isLost: false }
    if (known === undefined && takesEffect) {
      if (refuses(part, call, key, `${key}\0`)) return
      part.written.set(session, changePart(part, key, text(request.value.value)))
    }
    if (isLost) {
      call.fail({
        code: 14,
        message: 'etcdserver: request timed out',
        metadata: new Map([['skein-code', 'timed-out']]),
      })
      return
    }
    const header = { clusterId: part.id, memberId: 1n, revision: part.written.get(session) ?? 0, raftTerm: 1 }
    call.respond([PUT_RESPONSE.encode({ header })])
  }
  const range = (message: Uint8Array, call: Call): void => {
    const [part, request] = [partOf(call), RANGE_REQUEST.decode(message)]
    assert.ok(request.ok)
    const { key, rangeEnd, limit } = request.value
    const [from, to] = [text(key), rangeEnd.length === 0 ? `${text(key)}\0` : text(rangeEnd)]
    asked.push(`${part.name} Range ${from}`)
    if (refuses(part, call, from, to)) return
    const newest = new Map(part.changes.map((change) => [change.key, change]))
    const found = Array.from(newest.values())
      .filter((change) => change.key >= from && (to === '\0' || change.key < to))
      .toSorted((a, b) => (a.key < b.key ? -1 : 1))
    const kvs = found.slice(0, limit === 0 ? undefined : limit).map(kvOf)
    const header = { clusterId: part.id, memberId: 1n, revision: part.revision, raftTerm: 1 }
    call.respond([RANGE_RESPONSE.encode({ header, kvs, more: kvs.length < found.length, count: found.length })])
  }
  const watch = (call: StreamCall): StreamHandlers => ({
    onMessage: (message) => createWatch(partOf(call), call, message, ++watchId),
    onHalfClose() {},
    onWritable() {},
    onCancel() {
      for (const part of parts) for (const one of part.watchers) if (one.call === call) part.watchers.delete(one)
    },
  })
  const services = {
    unary: new Map([
      [DESCRIBE_PATH, describe],
      [SPACE_PATHS.parts, list],
      ['/etcdserverpb.KV/Put', put],
      ['/etcdserverpb.KV/Range', range],
    ]),
    streaming: new Map([['/etcdserverpb.Watch/Watch', watch]]),
    http: () => undefined,
    peer: () => ({ onData() {}, onDrain() {}, onClose() {} }),
  }
  const client = connectClient(simulation.process('client').world, { endpoints: [SERVER] })
  const played: FakeCluster = {
    simulation,
    client,
    parts,
    asked,
    fates,
    cut(at, isOpen = true, redirectId) {
      const parent = parts.find((part) => isIn(at, part)) ?? assert.fail(`no part has ${at}`)
      const child = partFrom(PARTS_FROM + parts.length, at, parent.end, parent.revision)
      const handoff = { child, start: at, end: parent.end, revision: parent.revision }
      child.changes.push(...parent.changes.filter(({ key }) => isIn(key, child)))
      Object.assign(child, { isOpen, isListed: false, redirectId })
      parts.push(child)
      parent.end = at
      parent.handoffs.push(handoff)
      for (const one of Array.from(parent.watchers)) {
        if (!meets(one.from, one.to, handoff)) continue
        parent.watchers.delete(one)
        tellWatcher(parent, one, { canceled: true, cancelReason: movedTo(handoff) })
      }
      return child
    },
    put: (key, value) =>
      void changePart(parts.find((part) => isIn(key, part)) ?? assert.fail(`no part has ${key}`), key, value),
  }
  await simulation.runAsync(
    async () => {
      await new Promise<void>((resolve, reject) => {
        const { world } = simulation.process('server')
        openPort(
          world,
          { ...OPTIONS, listen: SERVER },
          services,
          () => 'no',
          (opened) => (opened.ok ? resolve() : reject(new Error(opened.error.message))),
        )
      })
      await body(played)
      client.close()
    },
    { untilMs: 300_000 },
  )
}
