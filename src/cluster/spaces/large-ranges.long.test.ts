/** Ranges that exceed the flow-control window: at a replica, and through a server that forwards the space. */
import assert from 'node:assert/strict'
import { concatBytes, text, utf8 } from '../../platform/base/index.ts'
import { connectClient, type Client } from '../../client/index.ts'
import { createServerConnection, type OpenStream, type ServerConnection } from '../../client/rpc/index.ts'
import type { SimServer } from '../../lab/index.ts'
import type { RangeRequest, RangeResponse } from '../../protocol/etcd/index.ts'
import {
  RANGE_RESPONSE,
  RANGE_STREAM_RESPONSE,
  RANGE_REQUEST,
  RANGE_DEFAULTS,
  RANGE_STREAM_PATH,
} from '../../protocol/etcd/index.ts'
import { SPACE_METADATA } from '../../protocol/wire/index.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

const RANGE_PATH = '/etcdserverpb.KV/Range'
const PATHS = [RANGE_PATH, RANGE_STREAM_PATH]
const SPACE = 'orders'
/** More than the windows of a client and a forwarding server together. */
const KEYS = 22
const VALUE_BYTES = 1_000_000
const ALL: RangeRequest = { ...RANGE_DEFAULTS, key: utf8('k'), rangeEnd: utf8('l') }
const EXPECTED = Array.from({ length: KEYS }, (_, i) => `k${10 + i} ${VALUE_BYTES} ${i}`)
const TWO = { servers: 2 } as const

type Filled = { readonly keys: Client; readonly near: SimServer; readonly far: SimServer }

/** Fills a space with one replica, which is at `near`. */
async function fill(it: ClusterTest): Promise<Filled> {
  await it.leader()
  const { simulation, cluster } = it
  const client = connectClient(simulation.process('writer').world, { endpoints: cluster.endpoints, timeoutMs: 100_000 })
  await client.spaces.create(SPACE, { replicas: 1 })
  const keys = client.space(SPACE)
  for (let i = 0; i < KEYS; i++) await keys.put(`k${10 + i}`, new Uint8Array(VALUE_BYTES).fill(i))
  const holder = (await client.spaces.list()).find(({ name }) => name === SPACE)?.replicas[0]?.name
  const near = cluster.servers.find(({ name }) => name === holder)
  const far = cluster.servers.find(({ name }) => name !== holder)
  assert.ok(near && far)
  return { keys, near, far }
}

type Reader = {
  readonly resume: () => void
  /** The merged response, or Skein's error code. */
  readonly outcome: Promise<RangeResponse | string>
  readonly chunks: readonly Uint8Array[]
}

function dial({ simulation }: ClusterTest, { address }: SimServer): ServerConnection {
  return createServerConnection(simulation.process('reader').world, address, undefined, 2_000)
}

/** Sends a range, and reads no more than a window of the response until `resume`. */
function begin(connection: ServerConnection, path: string, request: RangeRequest = ALL): Reader {
  let stream: OpenStream | undefined
  let isPaused = true
  const chunks: Uint8Array[] = []
  const outcome = new Promise<RangeResponse | string>((resolve) => {
    const opened = (open: OpenStream): void => {
      stream = open
      if (isPaused) open.pause()
      open.send(RANGE_REQUEST.encode(request))
      open.halfClose()
    }
    connection.stream({ path, metadata: new Map([[SPACE_METADATA, SPACE]]), deadlineMs: 1e9 }, opened, {
      onMessage(message) {
        const chunk = path === RANGE_PATH ? undefined : RANGE_STREAM_RESPONSE.decode(message)
        chunks.push(chunk?.ok === true ? chunk.value.rangeResponse : message)
      },
      onEnd({ status }) {
        const merged = RANGE_RESPONSE.decode(concatBytes(chunks))
        resolve(status.code === 0 && merged.ok ? merged.value : (status.metadata?.get('skein-code') ?? status.message))
      },
    })
  })
  const resume = (): void => {
    isPaused = false
    stream?.resume()
  }
  return { outcome, chunks, resume }
}

async function finish({ resume, outcome }: Reader): Promise<readonly string[] | string> {
  resume()
  const response = await outcome
  if (typeof response === 'string') return response
  return response.kvs.map(({ key, value }) => `${text(key)} ${value.length} ${value.at(-1)}`)
}

clusterTest('a large range shows one revision through writes and a compaction', TWO, async (it) => {
  const { keys, near, far } = await fill(it)
  const readers = [near, far].flatMap((server) => PATHS.map((path) => begin(dial(it, server), path)))
  await it.simulation.sleep(1_000)
  await keys.deleteRange({ key: ALL.key, rangeEnd: ALL.rangeEnd })
  const { revision } = await keys.put('k99', 'later')
  await keys.compact(revision)
  await it.simulation.sleep(10_000)
  for (const reader of readers) {
    assert.deepEqual(await finish(reader), EXPECTED)
    const { header, count, more } = (await reader.outcome) as RangeResponse
    assert.deepEqual([header?.revision, count, more], [revision - 2, KEYS, false])
  }
  const headers = readers[1]?.chunks.map((chunk) => {
    const response = RANGE_RESPONSE.decode(chunk)
    assert.ok(response.ok && chunk.length < 4 * 1024 * 1024)
    return response.value.header !== undefined
  })
  assert.ok(headers !== undefined && headers.length > 1)
  assert.equal(headers.indexOf(true), headers.length - 1, 'only the last message of a stream has the header')
})

clusterTest('a stalled reader delays no other read, and is dropped after 30 seconds', TWO, async (it) => {
  const { near, far } = await fill(it)
  const connections = [near, far].map((server) => dial(it, server))
  const stalled = connections.flatMap((connection) => PATHS.map((path) => begin(connection, path)))
  const slow = connections.map((connection) => begin(connection, RANGE_PATH))
  await it.simulation.sleep(25_000)
  for (const reader of slow) assert.deepEqual(await finish(reader), EXPECTED)
  await it.simulation.sleep(10_000)
  for (const reader of stalled) assert.equal(await finish(reader), 'timed-out')
})
