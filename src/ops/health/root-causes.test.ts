/** Tests that `skein doctor` has one finding for each cause. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rootCausesOf, peerRejection } from './root-causes.ts'
import { examineClocks, type ClockReading } from './clock-skew.ts'
import type { Finding } from './findings.ts'

const found = (code: string, server: string, peer?: string): Finding => ({
  code,
  severity: 'error',
  server,
  peer,
  what: `${code}.`,
  evidence: ['seen'],
  fix: 'repair it',
})
const refused = (server: string, peer?: string, code = 'authentication-failed'): Finding =>
  peerRejection({ server, peer, code, evidence: ['seen'] })
const told = (...findings: readonly Finding[]): string[] => rootCausesOf(findings).map(({ what }) => what)

test('a wrong cluster key is one finding, which names the server that has it', () => {
  const all = [
    refused('S1', 'S3'),
    refused('S2', 'S3'),
    refused('S3', 'S1'),
    refused('S3', 'S2'),
    refused('S1'),
    found('peer-unreachable', 'S1', 'S3'),
    found('peer-unreachable', 'S3', 'S2'),
    found('cut-off', 'S3'),
  ]
  assert.deepEqual(told(...all), ['S3 has another cluster key than S1 and S2.'])
  assert.equal(rootCausesOf(all)[0]?.server, 'S3')
  assert.match(rootCausesOf(all)[0]?.fix ?? '', /key/)
})

test('if the server with the wrong key cannot be determined, all are named', () => {
  assert.deepEqual(told(refused('S1', 'S2'), refused('S2', 'S1')), ['S1 and S2 do not have the same cluster key.'])
  assert.deepEqual(told(refused('S1', 'S2'), refused('S2', 'S3'), refused('S3', 'S1')), [
    'S1, S2 and S3 do not have the same cluster key.',
  ])
  assert.deepEqual(told(refused('S1')), ['S1 and a server that connects to it do not have the same cluster key.'])
})

test('findings unrelated to a peer rejection are kept', () => {
  const others = [found('peer-unreachable', 'S1', 'S2'), found('cut-off', 'S2'), found('alarm', 'S1')]
  assert.equal(rootCausesOf([refused('S3', 'S4'), ...others]).length, 4)
  assert.deepEqual(told(refused('S1', 'S3', 'version-mismatch'), found('mixed-versions', 'S1')).length, 1)
  assert.deepEqual(told(refused('S1', 'S3', 'wrong-cluster'), found('cluster-mismatch', 'S1')), ['cluster-mismatch.'])
  assert.equal(rootCausesOf([refused('S1', 'S3'), refused('S1', 'S2', 'wrong-instance')]).length, 2)
})

test('a down server’s finding includes the cause from its log', () => {
  const reason = { ...found('address-in-use', 'S1'), endsServer: true, evidence: ['the port is taken'], fix: 'free it' }
  const [down, ...more] = rootCausesOf([found('server-down', 'S1'), reason])
  assert.deepEqual([down?.code, down?.evidence, down?.fix, more], ['server-down', ['the port is taken'], 'free it', []])
  assert.deepEqual(told(reason), ['address-in-use.'])
  assert.equal(rootCausesOf([found('server-down', 'S2'), reason]).length, 2)
})

const HOUR_MS = 3_600_000
const clocks = (...aheadMs: readonly (number | undefined)[]): string[] => {
  const readings = aheadMs.map((ms): ClockReading | undefined => (ms === undefined ? ms : { aheadMs: ms, errorMs: 50 }))
  const names = aheadMs.map((_, i) => `S${i + 1}`)
  return examineClocks(names, readings).map(({ severity, what, evidence }) => `${severity} ${what} ${evidence.join()}`)
}

test('reports clock skew of a server or of this machine', () => {
  assert.deepEqual(clocks(0, 300, -300), [])
  assert.deepEqual(clocks(undefined, undefined), [])
  assert.deepEqual(clocks(0, -HOUR_MS, 20), ['error The clock of S2 is wrong. it is 3600 s behind the others'])
  assert.deepEqual(clocks(5_000, 0, undefined), ['warning The clock of S1 is wrong. it is 5.0 s ahead of the others'])
  const here = 'error The clock of this machine is wrong. it is 3600 s behind the others'
  assert.deepEqual(clocks(HOUR_MS, HOUR_MS, HOUR_MS), [here])
})

test('without a majority of agreeing clocks, none is taken as correct', () => {
  assert.deepEqual(clocks(HOUR_MS), [
    'error The clocks of the servers and of this machine differ. S1: 3600 s ahead of this machine',
  ])
  assert.equal(clocks(HOUR_MS, -HOUR_MS).length, 1)
  assert.equal(clocks(0, 0, HOUR_MS, HOUR_MS, HOUR_MS).length, 1)
})

test('an offset within the round-trip uncertainty is not reported', () => {
  assert.deepEqual(examineClocks(['S1', 'S2'], [{ aheadMs: 1_500, errorMs: 900 }, undefined]), [])
})
