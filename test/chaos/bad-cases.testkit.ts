/**
 * Stress cases against real server processes, with misbehaving clients and machines. In each, no acknowledged write may
 * be lost, memory must stay bounded, and other clients must still be served.
 */
import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { SkeinError, utf8 } from '../../src/platform/base/index.ts'
import { connectClient, type Client } from '../../src/client/index.ts'
import { type AcknowledgedWrite, checkWatches, problemsOf, type WatchSegment } from '../../src/lab/checkers/index.ts'
import {
  RANGE_REQUEST,
  WATCH_REQUEST,
  PUT_DEFAULTS,
  RANGE_DEFAULTS,
  type RequestOp,
} from '../../src/protocol/etcd/index.ts'
import type { World } from '../../src/platform/world/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { pause, type ServerProcesses, serverProcesses } from '../support/processes.testkit.ts'
import { dial, ended, rawGrpcCaller } from './misbehaving-clients.testkit.ts'
import { PREFIX, startBackgroundWrites, type BackgroundWrites } from '../support/background-writes.testkit.ts'

export type CaseReport = {
  /** A summary of the run, with counts. */
  readonly saw: string
  /** The largest server's memory without mapped files, in MiB: before the case, and the peak during it. */
  readonly beforeMiB: number
  readonly peakMiB: number
  /** Violations. Must be empty. */
  readonly problems: readonly string[]
}

type Stage = {
  readonly world: World
  readonly servers: ServerProcesses
  readonly client: Client
  readonly problems: string[]
  /** Background writes that are verified at the end. */
  readonly background: BackgroundWrites
}

/** The timeout for anything that must happen eventually. */
const TIMEOUT_MS = 120_000
const MEASURE_MS = 50

type Play = (stage: Stage) => Promise<string>

/** Starts servers and background writes, runs the case, then checks acknowledged writes and memory growth. */
async function stage(
  count: number,
  grownMiB: number,
  load: Parameters<typeof startBackgroundWrites>[2],
  play: Play,
): Promise<CaseReport> {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const servers = await serverProcesses(count)
  const problems: string[] = []
  const all = servers.endpoints.map((_, i) => i)
  let measuring: ReturnType<typeof setInterval> | undefined
  let end = async (): Promise<void> => {}
  try {
    for (const i of all) servers.start(i)
    await Promise.all(all.map((i) => servers.healthy(i)))
    const client = connectClient(world, { endpoints: servers.endpoints })
    const background = startBackgroundWrites(world, servers.endpoints, load)
    end = async () => {
      await background.stop()
      client.close()
    }
    await waitFor(() => background.acknowledged.size >= 100)
    const memoryMiB = (): number =>
      Math.max(...all.filter((i) => servers.isRunning(i)).map((i) => servers.memoryMiB(i)))
    const beforeMiB = memoryMiB()
    let peakMiB = beforeMiB
    measuring = setInterval(() => (peakMiB = Math.max(peakMiB, memoryMiB())), MEASURE_MS)
    const saw = await play({ world, servers, client, problems, background })
    await end()
    for (const i of all) if (!servers.isRunning(i)) problems.push(`S${i + 1} has ended`)
    if (peakMiB - beforeMiB > grownMiB)
      problems.push(`memory grew from ${beforeMiB.toFixed(0)} to ${peakMiB.toFixed(0)} MiB, more than ${grownMiB}`)
    problems.push(...(await background.missing(servers.endpoints)))
    return { saw: `${saw}; ${background.acknowledged.size} writes of others kept`, beforeMiB, peakMiB, problems }
  } finally {
    clearInterval(measuring)
    await servers.close()
    await end()
    world.stop()
  }
}

/** Its timer must not keep the process alive once the case has passed. */
const deadline = (): Promise<string> => sleep(TIMEOUT_MS, 'late', { ref: false })

async function waitFor(condition: () => boolean | Promise<boolean>): Promise<void> {
  const end = performance.now() + TIMEOUT_MS
  while (!(await condition())) {
    if (performance.now() > end) throw new Error(`not within ${TIMEOUT_MS} ms: ${condition.toString()}`)
    await pause(20)
  }
}

/** Checks with a write and a read that other clients are still served. */
async function serves({ client, problems }: Stage, when: string): Promise<void> {
  try {
    await client.put('served', when)
    if ((await client.get('served')) === undefined) problems.push(`${when}: a write is not read`)
  } catch (error) {
    problems.push(`${when}: others are not served: ${error instanceof SkeinError ? error.message : String(error)}`)
  }
}

/**
 * Pauses the leader with SIGSTOP under load. The cluster must fail over, the old leader must step down when resumed,
 * and its watcher must miss nothing.
 */
export function stoppedLeader(options: { readonly forMs: number; readonly grownMiB: number }): Promise<CaseReport> {
  return stage(3, options.grownMiB, { valueBytes: 4_096 }, async ({ world, servers, client, problems, background }) => {
    const { endpoints } = servers
    let leader = -1
    let term = 0
    // There is no leader during an election.
    while (leader < 0) {
      const statuses = await Promise.all(endpoints.map((endpoint) => client.status(endpoint)))
      leader = statuses.findIndex(({ header, leader: id }) => header?.memberId === id)
      term = statuses[leader]?.raftTerm ?? 0
    }
    const pinned = connectClient(world, { endpoints: [endpoints[leader] as string], timeoutMs: 30_000 })
    const watch = pinned.watch({ prefix: PREFIX, startRevision: 1, prevKv: true, requireLeader: false })
    const segment: WatchSegment = {
      watcher: 'the watcher of the one that stood still',
      from: 1,
      events: [],
      batchEnds: new Set(),
    }
    let last = Number.POSITIVE_INFINITY
    const watching = (async () => {
      for await (const { events, revision } of watch) {
        segment.events.push(...events)
        segment.batchEnds.add(revision)
        if (revision >= last) break
      }
    })()
    await watch.started
    const before = background.acknowledged.size
    servers.signal(leader, 'SIGSTOP')
    await pause(options.forMs)
    // The other servers may stall briefly too, but must make progress without the old leader.
    await waitFor(() => background.acknowledged.size >= before + 10)
    const meanwhile = background.acknowledged.size - before
    servers.signal(leader, 'SIGCONT')
    await waitFor(async () => {
      const status = await pinned.status(endpoints[leader] as string).catch(() => undefined)
      return status !== undefined && status.leader !== 0n && status.raftTerm > term
    })
    await pause(500)
    await background.stop()
    last = Math.max(...background.acknowledged.values())
    if ((watch.nextRevision ?? 0) > last) watch.close()
    const late = deadline()
    if ((await Promise.race([watching, late])) === 'late') problems.push(`the watcher was not told revision ${last}`)
    pinned.close()
    const acknowledged = Array.from(background.acknowledged, ([key, revision]): AcknowledgedWrite => {
      return { revision, changes: new Map([[key, 'w'.repeat(4_096)]]) }
    })
    const violations = checkWatches({ segments: [segment], acknowledged, compactAsked: 0, isEverything: false })
    problems.push(...problemsOf(violations))
    return `stopped for ${options.forMs} ms, ${meanwhile} writes acknowledged meanwhile, ${segment.events.length} events told by it`
  })
}

/** Opens two watchers on a large backlog: one reads all events, the other none. */
export function watchBacklog(options: { readonly events: number; readonly grownMiB: number }): Promise<CaseReport> {
  const BATCH = 100
  const fill = async (client: Client, from: number): Promise<void> => {
    const success = Array.from({ length: BATCH }, (_, i): RequestOp => {
      return {
        type: 'put',
        put: { ...PUT_DEFAULTS, key: utf8(`backlog/${i}`), value: utf8(`${from + i}`.padStart(100, '.')) },
      }
    })
    await client.txn({ compare: [], success, failure: [] })
  }
  return stage(1, options.grownMiB, { pauseMs: 50 }, async ({ servers, client, problems }) => {
    const batches = Math.ceil(options.events / BATCH)
    let next = 0
    const filling = Array.from({ length: 8 }, async () => {
      while (next < batches) await fill(client, next++ * BATCH)
    })
    await Promise.all(filling)
    const deaf = await rawGrpcCaller(servers.endpoints[0] as string, false)
    deaf.call(
      '/etcdserverpb.Watch/Watch',
      WATCH_REQUEST.encode({ type: 'create', create: { ...WATCH, key: utf8('backlog/'), rangeEnd: utf8('backlog0') } }),
    )
    let delivered = 0
    let revision = 0
    for await (const { events } of client.watch({ prefix: 'backlog/', startRevision: 1 })) {
      for (const { kv } of events) {
        if (kv.modRevision < revision) problems.push(`revision ${kv.modRevision} came after ${revision}`)
        revision = kv.modRevision
      }
      delivered += events.length
      if (delivered >= batches * BATCH) break
    }
    if (delivered !== batches * BATCH) problems.push(`${delivered} events were told of ${batches * BATCH}`)
    deaf.socket.destroy()
    return `${delivered} events told`
  })
}

const WATCH = {
  startRevision: 1,
  progressNotify: false,
  filters: [],
  prevKv: false,
  watchId: 0,
  fragment: false,
} as const

/** Opens connections that request far more than their buffers hold, and never read. */
export function unreadAnswers(options: {
  readonly connections: number
  readonly calls: number
  /** Whether to wait the 20 s until the server drops these connections. */
  readonly isAwaited: boolean
  readonly grownMiB: number
}): Promise<CaseReport> {
  return stage(1, options.grownMiB, {}, async (on) => {
    const { servers, client } = on
    await client.put('large', 'x'.repeat(1_000_000))
    const ask = RANGE_REQUEST.encode({ ...RANGE_DEFAULTS, key: utf8('large') })
    const callers = []
    for (let i = 0; i < options.connections; i++) {
      const caller = await rawGrpcCaller(servers.endpoints[0] as string, false)
      for (let n = 0; n < options.calls; n++) caller.call('/etcdserverpb.KV/Range', ask)
      callers.push(caller)
    }
    for (let i = 0; i < 10; i++) {
      await serves(on, `while ${options.connections} clients do not read`)
      await pause(200)
    }
    if (options.isAwaited)
      await waitFor(async () => (await connectionsOf(servers, 0)) < Math.max(8, options.connections / 2))
    for (const { socket } of callers) socket.destroy()
    await serves(on, 'afterwards')
    return `${options.connections} connections asked for ${options.calls} MB each and read nothing`
  })
}

/** A server's connection count, from its metrics. */
async function connectionsOf(servers: ServerProcesses, i: number): Promise<number> {
  const text = await (await fetch(`http://${servers.endpoints[i]}/metrics`)).text()
  const found = /^skein_port_connections(?:\{[^}]*\})? (\d+)/m.exec(text)
  if (found === null) throw new Error('there is no metric of connections')
  return Number(found[1])
}

const PREFACE = Buffer.concat([
  Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
  Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]),
])
const MEMBER = Buffer.from('\0skein\r\n')
const GARBAGE: readonly [name: string, begin: Buffer][] = [
  ['noise', Buffer.alloc(0)],
  ['noise after the preface of HTTP/2', PREFACE],
  ["noise after a member's magic", MEMBER],
  ['TLS', Buffer.from([0x16, 3, 1, 2, 0, 1])],
  ['HTTP/1 without an end', Buffer.from(`GET / HTTP/1.1\r\nhost: ${'x'.repeat(100_000)}`)],
  ['a frame of sixteen megabytes', Buffer.concat([PREFACE, Buffer.from([0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 1])])],
  ['text', Buffer.from('EHLO mail.example.org\r\n'.repeat(100))],
]

/** Sends garbage to the shared client and peer port. The server must close each such connection. */
export function garbage(options: { readonly rounds: number; readonly grownMiB: number }): Promise<CaseReport> {
  return stage(3, options.grownMiB, {}, async (on) => {
    const { servers, problems } = on
    let sent = 0
    for (let round = 0; round < options.rounds; round++) {
      for (const [name, begin] of GARBAGE) {
        const sockets = await Promise.all(servers.endpoints.map((endpoint) => dial(endpoint)))
        const ends = Promise.all(sockets.map(ended))
        for (const socket of sockets)
          socket.write(Buffer.concat([begin, randomBytes(1 + Math.floor(Math.random() * 300_000))]))
        sent += sockets.length
        const late = deadline()
        if ((await Promise.race([ends, late])) === 'late') problems.push(`${name}: it is not sent away`)
      }
      await serves(on, `after round ${round} of garbage`)
    }
    return `${sent} connections with garbage, each sent away`
  })
}

/** Opens slow, half-closed and silent connections. The server must time them all out while serving others. */
export function slowConnections(options: { readonly ofEach: number; readonly grownMiB: number }): Promise<CaseReport> {
  const MANNERS: readonly [name: string, begin: Buffer, isClosed: boolean][] = [
    ['says nothing', Buffer.alloc(0), false],
    ['says nothing and closes its half', Buffer.alloc(0), true],
    ['drips the preface', PREFACE.subarray(0, 5), false],
    ['stops in a frame', Buffer.concat([PREFACE, Buffer.from([0, 0, 8, 6, 0])]), false],
    ['closes its half after the preface', PREFACE, true],
    ['stops in a request', Buffer.from('GET /health HTTP/1.1\r\nho'), false],
    ["stops in a member's hello", MEMBER, false],
    ["closes its half in a member's hello", MEMBER, true],
  ]
  return stage(1, options.grownMiB, {}, async (on) => {
    const { servers, problems } = on
    const open: { readonly name: string; readonly socket: Socket; readonly ends: Promise<void> }[] = []
    for (const [name, begin, isClosed] of MANNERS) {
      for (let i = 0; i < options.ofEach; i++) {
        const socket = await dial(servers.endpoints[0] as string)
        open.push({ name, socket, ends: ended(socket) })
        socket.write(begin)
        if (isClosed) socket.end()
      }
    }
    const drip = setInterval(() => {
      for (const { name, socket } of open) if (name.startsWith('drips')) socket.write('P')
    }, 1_000)
    await serves(on, `with ${open.length} slow connections`)
    const late = deadline()
    for (const { name, ends } of open)
      if ((await Promise.race([ends, late])) === 'late' && !problems.includes(`${name}: it is not sent away`))
        problems.push(`${name}: it is not sent away`)
    clearInterval(drip)
    for (const { socket } of open) socket.destroy()
    await serves(on, 'after slow connections')
    return `${open.length} slow and half-open connections of ${MANNERS.length} kinds, each sent away`
  })
}

/** Opens many connections that make one call and then stay idle. */
export function idleConnections(options: { readonly count: number; readonly grownMiB: number }): Promise<CaseReport> {
  return stage(1, options.grownMiB, {}, async (on) => {
    const { servers, problems } = on
    const ask = RANGE_REQUEST.encode({ ...RANGE_DEFAULTS, key: utf8('served') })
    const callers: Awaited<ReturnType<typeof rawGrpcCaller>>[] = []
    for (let i = 0; i < options.count; i++) {
      const caller = await rawGrpcCaller(servers.endpoints[0] as string, true)
      caller.call('/etcdserverpb.KV/Range', ask)
      callers.push(caller)
      if (i % 2_000 === 0) await serves(on, `with ${i} idle connections`)
    }
    await waitFor(() => callers.every(({ messages }) => messages === 1))
    const known = await connectionsOf(servers, 0)
    if (known < options.count) problems.push(`${options.count} connected, and the server knows ${known}`)
    await serves(on, `with ${options.count} idle connections`)
    // Each connection must still be open and get a response.
    for (const caller of callers) caller.call('/etcdserverpb.KV/Range', ask)
    await waitFor(() => callers.every(({ messages }) => messages === 2))
    for (const { socket } of callers) socket.destroy()
    await waitFor(async () => (await connectionsOf(servers, 0)) < 16)
    return `${options.count} idle connections, ${known} known to the server, each answered twice`
  })
}
