/** Tests that a server is said to have lost its disk only on evidence, and that the advice keeps the data. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clusterStateOf } from './cluster-state.ts'
import type { Finding } from './findings.ts'
import { peerRejection, rootCausesOf } from './root-causes.ts'

const seen = (server: string, peer: string, changed?: string): Finding =>
  peerRejection({ server, peer, changed, code: 'wrong-instance', evidence: ['seen'] })

function diagnose(voters: number, ...rejections: readonly Finding[]): Finding {
  const probes = [1, 2, 3, 4, 5].map((i) => ({
    name: `S${i}`,
    address: `host-${i}:7701`,
    votes: i <= voters,
    status: undefined,
    latencyMs: 0,
    problem: undefined,
    process: undefined,
  }))
  const [finding, ...more] = rootCausesOf(rejections, clusterStateOf(probes))
  assert.deepEqual(more, [])
  return finding as Finding
}

test('the only server with the data is not blamed for being outnumbered', () => {
  const { what, fix } = diagnose(3, seen('S3', 'S1', 'S1'), seen('S3', 'S2', 'S2'), seen('S1', 'S3', 'S1'))
  assert.match(what, /^S1 and S2 have lost their disks, .* to S3\.$/)
  assert.match(fix, /keep the directory of S3, .* --serializable --endpoints host-3:7701/)
  assert.doesNotMatch(fix, /member replace/)
})

test('a replacement is advised only while the intact voters are a quorum', () => {
  assert.match(diagnose(3, seen('S1', 'S3', 'S3')).fix, /member replace S3 NEW HOST:PORT --endpoints host-1:7701/)
  assert.match(diagnose(5, seen('S3', 'S1', 'S1'), seen('S3', 'S2', 'S2')).fix, /member replace OLD/)
  assert.doesNotMatch(diagnose(2, seen('S1', 'S2', 'S2'), seen('S3', 'S2', 'S2')).fix, /member replace/)
})

test('no server is blamed if the servers reject each other, or do not report the direction', () => {
  const mutual = [seen('S1', 'S3', 'S3'), seen('S2', 'S3', 'S3'), seen('S3', 'S1', 'S1'), seen('S3', 'S2', 'S2')]
  for (const rejections of [mutual, [seen('S1', 'S3'), seen('S2', 'S3')]]) {
    const { what, fix } = diagnose(3, ...rejections)
    assert.match(what, /^S1, S2 and S3 refuse each other/)
    assert.match(fix, /^Replace no server/)
  }
})
