/** Tests the onset of findings, the causes of slow writes, and the disk growth forecast. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EventHistoryResponse, HistoryEvent, HistoryMetric } from '../../protocol/wire/index.ts'
import type { Finding } from './findings.ts'
import { examineGrowth } from './disk-growth.ts'
import { mergeHistories } from './event-history.ts'
import { withSince } from './onset.ts'
import { describeSlowWrites, examineSlowWrites, slowWritesIn } from './slow-writes.ts'
import { incidentReportOf } from './incidents.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const SERVERS = ['S1', 'S2', 'S3'] as const
const NOW_MS = 1_000 * HOUR_MS

type Columns = Partial<Record<HistoryMetric, readonly (number | null)[]>>

/** A server's response whose last steps have these metrics. */
function server(
  name: string,
  columns: Columns,
  events: readonly HistoryEvent[] = [],
  stepMs = MINUTE_MS,
): EventHistoryResponse {
  const length = Math.max(0, ...Object.values(columns).map((column = []) => column.length))
  const spaces = { 1: { name: 'default', servers: SERVERS }, 2: { name: 'orders', servers: SERVERS } }
  return { name, nowMs: NOW_MS, mark: '', spaces, events, stepMs, from: NOW_MS / stepMs - length + 1, columns }
}

/** Returns how many minutes ago each finding began. */
function minutes(
  findings: readonly Partial<Finding>[],
  events: readonly HistoryEvent[],
  columns: Columns = {},
): unknown {
  const responses = SERVERS.map((name) => server(name, name === 'S1' ? columns : {}, events))
  const told = new Map(responses.map((response) => [response.name, response.name === 'S3' ? undefined : response]))
  const eventHistory = mergeHistories(told, 24 * HOUR_MS)
  const known = {
    eventHistory,
    incidents: incidentReportOf(eventHistory),
    responses: responses,
    diskBytesOf: () => 100,
  }
  const whole = findings.map((finding): Finding => ({
    code: '',
    severity: 'error',
    what: '',
    evidence: [],
    fix: '',
    ...finding,
  }))
  return withSince(whole, known).map(({ sinceMs }) => sinceMs && (NOW_MS - sinceMs) / MINUTE_MS)
}

const ago = (min: number): number => NOW_MS - min * MINUTE_MS
let number = 0
const event = (by: string, min: number, news: object): HistoryEvent =>
  ({ by, run: `${by}.1`, number: ++number, atMs: ago(min), ...news }) as HistoryEvent

const LOST: readonly HistoryEvent[] = [
  ...SERVERS.map((name) => event(name, 600, { type: 'started' })),
  event('S1', 599, { type: 'leads', term: 2, spaces: '1-2' }),
  event('S1', 30, { type: 'away', server: 'S3', sinceMs: ago(30) }),
  event('S2', 30, { type: 'away', server: 'S3', sinceMs: ago(30) }),
  event('S1', 12, { type: 'away', server: 'S2', sinceMs: ago(12) }),
  event('S1', 11, { type: 'ends', term: 2, spaces: '1-2', sinceMs: ago(12) }),
]

test('a down server, a lost connection and a lost leader have an onset', () => {
  const found = minutes(
    [
      { code: 'server-down', server: 'S3' },
      { code: 'peer-unreachable', server: 'S1', peer: 'S2' },
      { code: 'no-leader', what: 'No server leads.' },
      { code: 'space-without-leader', what: 'The space orders has no leader.' },
      { code: 'server-down', server: 'S9' },
      { code: 'mixed-versions' },
    ],
    LOST,
  )
  assert.deepEqual(found, [30, 12, 12, 12, undefined, undefined])
})

test('an intermittently slow disk dates from its first slow step', () => {
  const quiet = Array.from({ length: 200 }, () => 5)
  const syncMs = [...quiet, 500, 5, 5, 300, null, 5, 200, 5]
  const freeBytes = [...quiet.map(() => 50), 9, 8, 7, 7, 7, 7, 7, 7]
  const found = minutes(
    [
      { code: 'slow-disk', server: 'S1' },
      { code: 'disk-nearly-full', server: 'S1' },
    ],
    LOST,
    {
      syncMs,
      freeBytes,
    },
  )
  assert.deepEqual(found, [7, 7])
})

const RANGE = { fromMs: ago(4), toMs: NOW_MS + MINUTE_MS, stepMs: MINUTE_MS } as const
const busy: Columns = {
  ranMs: [60_000, 60_000, 60_000, 60_000, 60_000],
  writes: [100, 100, 100, 100, 100],
  slowWrites: [0, 30, 0, 30, 0],
  writeLongestMs: [20, 1_600, 20, 900, 20],
}

test('slow writes are attributed to what was slow in the same minutes', () => {
  const responses = [
    server('S1', busy),
    server('S2', { ...busy, slowWrites: [], syncMs: [4, 512, 4, 256, 4], lateMs: [300, 1, 1, 1, 1] }),
  ]
  const found = slowWritesIn(responses, RANGE)
  assert.deepEqual([found?.fromMs, found?.toMs, found?.slow], [ago(3), NOW_MS, 60])
  const told = found && describeSlowWrites(found).replaceAll('\u00a0', ' ')
  assert.equal(told, 'Writes took up to 1.6 s. The disk of S2 took up to 512 ms to store them.')
  const [finding] = examineSlowWrites(responses, RANGE, [])
  assert.match(finding?.fix ?? '', /S2 on a dedicated SSD/)
})

test('the advice is for the slowest disk, not for the first', () => {
  const responses = [
    server('S1', { ...busy, syncMs: [4, 110, 4, 120, 4] }),
    server('S3', { ...busy, syncMs: [4, 1_500, 4, 4, 4] }),
  ]
  const [finding] = examineSlowWrites(responses, RANGE, [])
  assert.match(finding?.evidence[0] ?? '', /disk of S3/)
  assert.equal(finding?.fix, 'Put the data directory of S3 on a dedicated SSD.')
})

test('CPU saturation, process stalls and large writes are causes too', () => {
  const causeOf = (columns: Columns): string =>
    (slowWritesIn([server('S1', { ...busy, ...columns })], RANGE)?.causes.join(' ') ?? '').replaceAll('\u00a0', ' ')
  const lateMs = [0, 400, 0, 400, 0]
  assert.equal(
    causeOf({ lateMs, cpuMs: [0, 59_000, 0, 70_000, 0] }),
    'S1 was busy, and its event loop was up to 400 ms late.',
  )
  assert.equal(
    causeOf({ lateMs, cpuMs: [0, 100, 0, 100, 0] }),
    'S1 stalled for up to 400 ms, although it was not busy.',
  )
  assert.equal(causeOf({ inBytes: [0, 1e9, 0, 1e9, 0] }), 'The writes were large.')
  assert.equal(causeOf({}), '')
})

test('a few slow writes, or writes delayed by an outage, are no finding', () => {
  assert.equal(slowWritesIn([server('S1', { ...busy, slowWrites: [0, 5, 0, 5, 0] })], RANGE), undefined)
  assert.equal(slowWritesIn([server('S1', busy)], RANGE, [{ fromMs: ago(4), toMs: ago(0.5) }]), undefined)
})

test('steady disk growth is forecast in days, and a short spike is ignored', () => {
  const day = 24
  const falling = Array.from({ length: 7 * day }, (_, hour) => 500e9 - hour * 1e9)
  const [finding, ...others] = examineGrowth([server('S2', { freeBytes: falling }, [], HOUR_MS)])
  assert.equal(finding?.what, 'At this week’s growth rate, the disk of S2 is full in 13 days.')
  assert.equal(others.length, 0)
  const still = falling.map((_, hour) => (hour > 80 && hour < 90 ? 100e9 : 500e9))
  assert.deepEqual(examineGrowth([server('S2', { freeBytes: still }, [], HOUR_MS)]), [])
  assert.deepEqual(examineGrowth([server('S2', { freeBytes: falling.slice(0, 20) }, [], HOUR_MS)]), [])
})
