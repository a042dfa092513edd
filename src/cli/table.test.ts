import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_SUPPORTED_LEVEL } from '../platform/base/index.ts'
import type { StatusResponse } from '../protocol/etcd/index.ts'
import type { Endpoints } from './endpoints.ts'
import type { Output } from './output.ts'
import { isWritable, clusterStateOf, type ServerProbe, type ClusterState } from '../ops/health/cluster-state.ts'
import { render, summary } from './cluster/status.ts'
import { table, type Column, type Row } from './table.ts'
import { describeVersions } from './cluster/versions.ts'

const output = (over: Partial<Output> = {}): Output => ({
  json: false,
  colour: false,
  terminal: false,
  columns: undefined,
  print: assert.fail,
  raw: () => assert.fail(),
  object: assert.fail,
  progress: assert.fail,
  ...over,
})
const HERE: Endpoints = { addresses: ['127.0.0.1:7701'], from: 'default', directory: undefined }
const COLUMNS: readonly Column[] = [
  { title: 'NAME', leaveOut: 0 },
  { title: 'N', right: true, leaveOut: 1 },
  { title: 'EXTRA', leaveOut: 2 },
]
const row = (...texts: string[]): Row => ({ cells: texts.map((text) => ({ text })) })

test('columns are as wide as their widest cell, numbers to the right', () => {
  assert.deepEqual(table(output(), COLUMNS, [row('a', '1', 'x'), row('longer', '1000', '')]), [
    'NAME       N  EXTRA',
    'a          1  x',
    'longer  1000',
  ])
})

test('a narrow terminal loses the least important columns, and never the first', () => {
  const rows = [row('a', '1', 'x')]
  assert.deepEqual(table(output({ columns: 10 }), COLUMNS, rows), ['NAME  N', 'a     1'])
  assert.deepEqual(table(output({ columns: 1 }), COLUMNS, rows), ['NAME', 'a'])
})

test('a remark takes the place of missing cells; colours do not disturb the widths', () => {
  const rows: Row[] = [row('abc', '1', 'x'), { cells: [{ text: 'a', style: 'red' }], remark: { text: 'gone' } }]
  assert.deepEqual(table(output(), COLUMNS, rows).slice(1), ['abc   1  x', 'a     gone'])
  const painted = table(output({ colour: true }), COLUMNS, rows)
  assert.equal(painted[2], '\u001B[31ma\u001B[0m     \u001B[2mgone\u001B[0m')
})

const status = (over: Partial<StatusResponse>): StatusResponse => ({
  version: '3.4.0',
  dbSize: 20_480,
  leader: 1n,
  raftIndex: 12,
  raftTerm: 3,
  raftAppliedIndex: 12,
  errors: [],
  dbSizeInUse: 20_480,
  isLearner: false,
  ...over,
})
const asked = (name: string, over: Partial<ServerProbe>): ServerProbe => ({
  name,
  address: `127.0.0.1:770${name.slice(1)}`,
  status: undefined,
  latencyMs: 0.84,
  problem: undefined,
  process: undefined,
  ...over,
})

test('status renders a leader, and leaderless, paused, down and unreachable servers', () => {
  const servers = [
    asked('S1', { status: status({ header: { clusterId: 1n, memberId: 1n, revision: 7, raftTerm: 3 } }) }),
    asked('S2', { status: status({ leader: 0n, raftAppliedIndex: 11 }) }),
    asked('S3', { process: 'paused', problem: 'no answer within 1 s' }),
    asked('S4', { process: 'down', problem: 'nothing listens there' }),
    asked('S5', { problem: 'nothing listens there' }),
  ]
  assert.deepEqual(render(clusterStateOf(servers), output(), HERE), [
    'SERVER  ADDRESS         ROLE     TERM  DURABLE  APPLIED  REVISION    SIZE  ANSWERS IN',
    'S1      127.0.0.1:7701  leader      3       12       12         7  20 KiB      0.8 ms',
    'S2      127.0.0.1:7702  cut off  no leader known; see its server.log',
    'S3      127.0.0.1:7703  paused   resume it: skein resume S3',
    'S4      127.0.0.1:7704  down     bring it back: skein restart S4',
    'S5      127.0.0.1:7705  down     nothing listens there',
    '',
    '1 of 5 servers take part and 3 are needed: nothing can be written. Bring back 2 more.',
  ])
})

/**
 * Makes a cluster from the answers of its servers: the leader that each one knows, and its term. Undefined means
 * no answer.
 */
const cluster = (...told: (readonly [leader: bigint, term: number] | undefined)[]): ClusterState =>
  clusterStateOf(
    told.map((one, i) => {
      if (one === undefined) return asked(`S${i + 1}`, {})
      const [leader, raftTerm] = one
      const header = { clusterId: 1n, memberId: BigInt(i + 1), revision: 7, raftTerm }
      return asked(`S${i + 1}`, { status: status({ leader, raftTerm, header }) })
    }),
  )

test('the summary states the quorum and what is missing', () => {
  const [follows, leaderless, lost] = [[1n, 3] as const, [0n, 3] as const, [0n, 0] as const]
  const cases: [cluster: ClusterState, told: string][] = [
    [
      cluster(follows, follows, follows, follows, follows),
      'S1 leads. 5 of 5 servers are up, 3 are needed: 2 more may fail.',
    ],
    [
      cluster(follows, follows, follows, follows, undefined),
      'S1 leads. 4 of 5 servers are up, 3 are needed: one more may fail.',
    ],
    [
      cluster(follows, follows, lost, follows, follows),
      'S1 leads. 4 of 5 servers take part, 3 are needed: one more may fail.',
    ],
    [
      cluster(follows, undefined, lost, undefined, undefined),
      '1 of 5 servers take part and 3 are needed: nothing can be written. Bring back 2 more.',
    ],
    [
      cluster(undefined, undefined, lost, leaderless, leaderless),
      '2 of 5 servers take part and 3 are needed: nothing can be written. Bring back 1 more.',
    ],
    [
      cluster(undefined, undefined, undefined, leaderless, leaderless),
      '2 of 5 servers are up and 3 are needed: nothing can be written. Bring back 1 more.',
    ],
    [
      cluster(undefined, undefined, leaderless, leaderless, leaderless),
      '3 of 5 servers are up, and none leads yet: nothing can be written. Ask again in a second.',
    ],
    // Right after the leader dies, the followers still report it as leader.
    [
      cluster(undefined, follows, follows),
      '2 of 3 servers are up, and none leads yet: nothing can be written. Ask again in a second.',
    ],
  ]
  for (const [cluster, told] of cases) assert.equal(summary(cluster, HERE), told)
  assert.match(summary(cluster(undefined, undefined), HERE), /No server answers/)
  // This member was added, but its server has not started yet.
  const joining = asked('S4', { problem: 'nothing listens there', votes: false })
  const [one, two, three] = cluster(follows, follows, follows).probes as [ServerProbe, ServerProbe, ServerProbe]
  assert.equal(
    summary(clusterStateOf([one, two, three, joining]), HERE),
    'S1 leads. 3 of 3 voters are up, 2 are needed: one more may fail. In all, 3 of 4 servers are up: S4 is down.',
  )
  const data = asked('S4', { status: status({ leader: 0n }), votes: false })
  assert.equal(
    summary(clusterStateOf([...cluster(undefined, undefined, undefined).probes, data]), HERE),
    '0 of 3 voters are up and 2 are needed: nothing can be written. Bring back 2 more. In all, 1 of 4 servers are up: S1, S2 and S3 are down.',
  )
})

test('if no server responds, the advice depends on the supervisor’s process states', () => {
  const told = (...processes: ServerProbe['process'][]): string =>
    summary(clusterStateOf(processes.map((process, i) => asked(`S${i + 1}`, { process }))), HERE)
  const wait = 'nothing can be written yet. Ask again in a moment.'
  assert.equal(told('starting', 'starting', 'starting'), `0 of 3 servers are up and 3 are starting: ${wait}`)
  assert.equal(told('down', 'starting', 'starting'), `0 of 3 servers are up and 2 are starting: ${wait}`)
  assert.equal(told('down', 'down'), 'No server answers. Bring them back with: skein restart S1 S2')
  assert.equal(told('down', 'paused'), 'No server answers. Resume them with: skein resume S2')
  assert.match(told(undefined, undefined), /^No server answers. Start one with: skein up/)
  const remote = { ...HERE, from: 'option' } as const
  assert.match(summary(cluster(undefined), remote), /^No server answers. Start it there, name other servers/)
})

test('servers that only time out are shown as slow, and no restart is advised', () => {
  const late = { isSilent: true, problem: 'no answer within 5 s' }
  const told = (...servers: readonly Partial<ServerProbe>[]): string =>
    summary(clusterStateOf(servers.map((server, i) => asked(`S${i + 1}`, server))), HERE)
  assert.match(told(late, late), /^No answer in time from S1, S2 \(no answer within 5 s\)\. Do not restart them/)
  assert.match(told(late, { problem: 'nothing listens there' }), /^No answer in time from S1 /)
  assert.match(told({ ...late, process: 'paused' }), /^No server answers\. Resume them/)
  const [leader] = cluster([1n, 3]).probes as [ServerProbe]
  const [seen, lost] = [asked('S2', { ...late, seenBy: 'S1' }), asked('S3', late)]
  const running = { ...late, process: 'up' } as const
  const known = summary(clusterStateOf([leader, asked('S2', running), asked('S3', running)]), HERE)
  assert.match(known, /^No answer in time from S2, S3 .* S1 leads\. Do not restart/)
  const rows = render(clusterStateOf([leader, seen, lost]), output({ columns: 200 }), HERE)
  assert.match(rows.find((row) => row.includes('S2')) ?? '', /slow .*S1 has a connection with it/)
  assert.match(rows.find((row) => row.includes('S3')) ?? '', /down/)
})

test('during an upgrade, status shows the older servers and when it can be finished', () => {
  const at = (name: string, known: Partial<StatusResponse>): ServerProbe => ({
    name,
    address: `${name}:7701`,
    latencyMs: 1,
    problem: undefined,
    process: undefined,
    status: status(known),
  })
  const newer = { knownLevel: MAX_SUPPORTED_LEVEL, level: MAX_SUPPORTED_LEVEL - 1, skeinVersion: '0.12.0' }
  const second = { knownLevel: newer.level, level: newer.level, skeinVersion: '0.11.0' }
  const told = (...servers: ServerProbe[]): readonly string[] =>
    describeVersions(clusterStateOf(servers), (words) => `skein ${words}`)
  assert.deepEqual(told(at('S1', {}), at('S2', {})), [])
  const finish = 'The upgrade can be finished, which enables its features and leaves no way back: skein upgrade finish'
  assert.deepEqual(told(at('S1', newer), at('S2', newer)), [finish])
  assert.deepEqual(told(at('S1', newer), at('S2', second), at('S3', second)), [
    'An older version runs on S2 (0.11.0), S3 (0.11.0): install 0.12.0 there too.',
  ])
  const unreached = { ...at('S2', {}), status: undefined, seenBy: 'S1', versionSeen: '0.11.1' }
  assert.deepEqual(told(at('S1', newer), unreached), [
    'An older version runs on S2 (0.11.1): install 0.12.0 there too.',
  ])
})

test('a server with a full disk does not count towards the write quorum', () => {
  const full = { errors: ['skein: the disk is full'] }
  const of = (...extra: Partial<ReturnType<typeof status>>[]): ClusterState =>
    clusterStateOf(
      extra.map((one, i) => {
        const header = { clusterId: 1n, memberId: BigInt(i + 1), revision: 7, raftTerm: 3 }
        return asked(`S${i + 1}`, { status: status({ header, ...one }) })
      }),
    )
  const one = of({}, {}, full)
  assert.equal(
    summary(one, HERE),
    'S1 leads. 3 of 3 servers are up, but S3 has a full disk, 2 are needed: no further server may fail.',
  )
  assert.match(render(one, output(), HERE)[3] ?? '', /^S3 .* disk full /)
  assert.equal(isWritable(one), true)
  const two = of({}, full, full)
  assert.equal(
    summary(two, HERE),
    'The disks of S2, S3 are full. 1 of 3 servers can store and 2 are needed: nothing can be written. Free space there.',
  )
  assert.equal(isWritable(two), false)
})
