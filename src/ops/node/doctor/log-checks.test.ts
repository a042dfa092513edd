/** Tests what `skein doctor` finds in logs. The logs are shortened copies of what real servers have written. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FAILURES } from '../../../platform/base/index.ts'
import type { Finding } from '../../health/findings.ts'
import { examineLog, isSupersededByMetrics } from './log-checks.ts'
import { readLog } from './read-logs.ts'
import { parseMetrics } from '../../health/prometheus.ts'

const line = (time: string, level: string, event: string, fields: Readonly<Record<string, unknown>> = {}): string =>
  JSON.stringify({ time: `2026-11-25T${time}Z`, level, event, server: 'S1', ...fields })

const START = [
  line('01:00:00.100', 'info', 'raft-change', { role: 'follower', term: 1 }),
  line('01:00:00.112', 'info', 'serving', { name: 'S1', address: '127.0.0.1:7701', version: '0.1.0' }),
  line('01:00:00.190', 'info', 'peer-up', { peer: 'S2', lane: 'control', protocol: 1 }),
  line('01:00:00.191', 'info', 'peer-up', { peer: 'S3', lane: 'control', protocol: 1 }),
  line('01:00:01.300', 'info', 'raft-change', { role: 'leader', leader: 'S1', term: 2 }),
]
const STOP = [
  line('02:00:00.000', 'info', 'asked-to-stop', { why: 'SIGTERM' }),
  line('02:00:00.300', 'info', 'stopped'),
]

const codesOf = (lines: readonly string[]): string[] =>
  examineLog(readLog('server.log', `${lines.join('\n')}\n`)).map(({ code, severity }) => `${severity} ${code}`)

test('normal starts and stops, torn lines and foreign text give no finding', () => {
  assert.deepEqual(codesOf(START), [])
  assert.deepEqual(codesOf([...START, ...STOP, ...START]), [])
  assert.deepEqual(
    codesOf(['', 'npm warn', '{"time":"2026-11-25T01', '{}', '[1]', 'null', ...START, '{"time":"2026']),
    [],
  )
  assert.equal(readLog('x', '').server, 'x')
})

test('handles a log with very many lines of one event', () => {
  const late = line('01:10:00.000', 'warn', 'loop-delayed', { delayMs: 300 })
  assert.deepEqual(codesOf([...START, ...Array.from({ length: 200_000 }, () => late)]), ['warning slow-loop'])
})

test('a failed start is reported with its reason until the server starts', () => {
  const refused = line('01:10:00.000', 'error', 'not-started', {
    code: 'address-in-use',
    message: 'cannot listen on 127.0.0.1:7701: another process listens there',
  })
  assert.deepEqual(codesOf([...START, ...STOP, refused]), ['error address-in-use'])
  assert.deepEqual(codesOf([refused, ...START]), [])
  const [finding] = examineLog(readLog('server.log', refused))
  assert.match(finding?.evidence[0] ?? '', /^2026-11-25 01:10:00 {2}cannot listen on/)
  assert.match(finding?.fix ?? '', /another port/)
})

test('a lost disk, wrong key or wrong cluster is reported until the peer connects', () => {
  const refusal = (code: string, peer?: string): string =>
    line('01:20:00.000', 'error', 'peer-refused', { peer, code, message: `the peer ${peer} … ${code}` })
  assert.deepEqual(codesOf([...START, refusal('wrong-instance', 'S2')]), ['error lost-disk'])
  assert.deepEqual(codesOf([...START, refusal('wrong-cluster'), refusal('authentication-failed', 'S3')]), [
    'error wrong-cluster',
    'error authentication-failed',
  ])
  const up = line('01:21:00.000', 'info', 'peer-up', { peer: 'S2', lane: 'control', protocol: 1 })
  assert.deepEqual(codesOf([...START, refusal('version-mismatch', 'S2'), up]), [])
  assert.deepEqual(codesOf([...START, refusal('version-mismatch', 'S3'), up]), ['error version-mismatch'])
})

test('a nameless rejection is reported until any peer connects, and slowness for an hour', () => {
  const unnamed = line('01:20:00.000', 'error', 'peer-refused', { code: 'authentication-failed', message: 'no key' })
  const up = line('01:21:00.000', 'info', 'peer-up', { peer: 'S2', lane: 'control', protocol: 1 })
  assert.deepEqual(codesOf([...START, unnamed]), ['error authentication-failed'])
  assert.deepEqual(codesOf([...START, unnamed, up]), [])
  const late = line('01:40:00.000', 'warn', 'loop-delayed', { delayMs: 800 })
  const log = readLog('server.log', [...START, late, late, late].join('\n'))
  const at = (time: string): number => examineLog(log, Date.parse(`2026-11-25T${time}Z`)).length
  assert.deepEqual([at('02:30:00'), at('02:50:00')], [1, 0])
})

test('a running server’s metrics supersede findings from its log', () => {
  const finding = (code: string): Finding => ({ code, severity: 'error', peer: 'S2', what: '', evidence: [], fix: '' })
  const isOver = (code: string, metrics: string): boolean => isSupersededByMetrics(finding(code), parseMetrics(metrics))
  assert.deepEqual([isOver('disk-full', ''), isOver('failed', ''), isOver('lost-disk', '')], [true, false, false])
  assert.equal(isOver('lost-disk', 'skein_wall_clock_seconds 1\n'), true)
  const link = (value: number): string => `skein_link_up{peer="S2",lane="control"} ${value}\n`
  assert.deepEqual([isOver('lost-disk', link(1)), isOver('lost-disk', link(0))], [true, false])
})

test('reports a full or slow disk, but not one that has recovered', () => {
  const full = line('01:30:00.000', 'error', 'disk-full')
  assert.deepEqual(codesOf([...START, full]), ['error disk-full'])
  assert.deepEqual(codesOf([...START, full, line('01:31:00.000', 'info', 'disk-has-space')]), [])
  const slow = (tookMs: number): string => line('01:32:00.000', 'warn', 'slow-sync', { tookMs, sizeBytes: 4096 })
  assert.deepEqual(codesOf([...START, slow(1_200), slow(2_000)]), [])
  const [finding] = examineLog(readLog('l', [...START, slow(9_200), slow(2_000), slow(1_200)].join('\n')))
  assert.equal(finding?.code, 'slow-disk')
  assert.deepEqual(finding?.evidence, ['2026-11-25 01:32:00  slow-sync 1.2 s', '3 in all, the longest 9.2 s'])
})

test('reports clock jumps and event loop delays', () => {
  const late = line('01:40:00.000', 'warn', 'loop-delayed', { delayMs: 800 })
  assert.deepEqual(codesOf([...START, late, late]), [])
  assert.deepEqual(codesOf([...START, late, late, late]), ['warning slow-loop'])
  assert.deepEqual(codesOf([...START, line('01:41:00.000', 'warn', 'clock-jumped', { byMs: -3_600_000 })]), [
    'warning clock-jumps',
  ])
})

test('reports crashes and kills', () => {
  const failed = line('01:50:00.000', 'error', 'failed', { invariant: 'log-sync-failed', message: 'EIO' })
  assert.deepEqual(codesOf([...START, failed]), ['error failed'])
  assert.deepEqual(codesOf([...START, failed, ...START]), ['warning failed'])
  const changed = line('01:50:00.000', 'error', 'failed', { invariant: 'engine-value-sound', message: 'data.mdb' })
  assert.equal(
    examineLog(readLog('server.log', [...START, changed].join('\n')))[0]?.fix,
    FAILURES['engine-damaged'].hint,
  )
  assert.deepEqual(codesOf([...START, ...START, ...START]), [])
  assert.deepEqual(codesOf([...START, ...START, ...START, ...START]), ['warning killed'])
})

test('reports frequent elections and failed snapshot transfers', () => {
  const election = (term: number): string =>
    line('01:55:00.000', 'info', 'raft-change', { role: 'follower', leader: 'S2', term })
  const many = Array.from({ length: 12 }, (_, i) => election(i + 3))
  assert.deepEqual(codesOf([...START, ...many.slice(0, 5)]), [])
  assert.deepEqual(codesOf([...START, ...many]), ['warning leader-changes'])
  const sent = line('01:56:00.000', 'warn', 'snapshot-sent', {
    to: '1',
    success: false,
    why: 'no progress in 30000 ms',
  })
  assert.deepEqual(codesOf([...START, sent, sent, sent]), ['warning snapshots-failing'])
})

test('only the last day counts', () => {
  const old = JSON.stringify({ time: '2026-11-23T01:00:00.000Z', level: 'error', event: 'disk-full', server: 'S1' })
  assert.deepEqual(codesOf([old, ...START]), [])
})
