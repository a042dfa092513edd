/** Features that a seed may miss reach their cases in `mixed`, beside users, undo and a restore. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import type { Mix } from '../../scenario.ts'
import { drawMixedWith } from './draw.ts'
import { MIXED } from './scenario.ts'

/** With this seed, the first leader zone is set seconds before the backup starts. */
const SEED = 46

async function reach(mix: Mix, counters: readonly string[]): Promise<void> {
  const drawn = MIXED.draw(SEED, { mix: { ...mix, hasUsers: true }, servers: 3, dataServers: 0 })
  const { problems, tally } = await MIXED.run({ ...drawn, plan: [] }, { yieldMacrotask })
  assert.deepEqual(problems, [])
  for (const counter of counters) assert.ok((tally[counter] ?? 0) > 0, `no ${counter} in ${JSON.stringify(tally)}`)
}

test('lease reads and a notary pass while leaders change zones and an operator undoes', async () => {
  await reach({ workloads: ['lease-reads', 'notary'], operators: ['zones', 'undo'] }, [
    'zones ledInZone',
    'lease-reads served',
    'undo done',
    'notary kills',
    'notary auditedKeys',
  ])
})

test('a restored cluster keeps its leader zones, is not linked, and fails the notary’s audit', async () => {
  await reach({ workloads: ['sites', 'notary'], operators: ['zones', 'restore-cluster'] }, [
    'restore-cluster leaderZones',
    'restore-cluster checked by sites',
    'notary rollbacksFound',
    'sites agentCrashes',
    'sites deleted',
  ])
})

test('forms upload, their objects are read in public, and a lifecycle rule expires others', async () => {
  await reach({ workloads: ['objects'], operators: ['compact'] }, ['objects public', 'objects expiring'])
})

test('runs race, read in job.transact, and miss no wake-up while an operator undoes their queues', async () => {
  await reach({ workloads: ['steps'], operators: ['undo'] }, ['steps completed', 'steps undos'])
})

test('unique names stay unique, and merged pages agree with their records, beside a restore', async () => {
  await reach({ workloads: ['queries'], operators: ['restore-cluster'] }, [
    'queries claims',
    'queries rejections',
    'queries swaps',
    'queries pages',
    'restore-cluster checked by queries',
  ])
})

test('tables keep their sums while tenants are deleted, beside a restore', async () => {
  await reach({ workloads: ['tables'], operators: ['restore-cluster'] }, [
    'tables transfers',
    'tables comparisons',
    'tables migrations',
    'tables deletions',
    'restore-cluster checked by tables',
  ])
})

test('indexes and live queries agree with their records beside an undo and a restore', async () => {
  await reach({ workloads: ['indexes'], operators: ['undo', 'restore-cluster'] }, [
    'indexes pages',
    'indexes livePages',
    'indexes bookings',
    'indexes rebuilds',
    'indexes oddWrites',
    'indexes searches',
    'undo done',
    'restore-cluster checked by indexes',
  ])
})

test('sharded indexes and searches agree with their records through splits, beside an undo and a restore', async () => {
  await reach({ workloads: ['sharded-indexes', 'config'], operators: ['undo', 'restore-cluster'] }, [
    'sharded-indexes pages',
    'sharded-indexes transactions',
    'sharded-indexes searches',
    'sharded-indexes crossings',
    'sharded-indexes definitions',
    'sharded-indexes children',
    'sharded-indexes restores',
    'undo done',
  ])
})

test('tables work while the upgrade is finished', async () => {
  await reach({ workloads: ['tables'], operators: ['upgrade'], release: '0.12.0' }, [
    'tables transfers',
    'tables reports',
  ])
})

test('sharded indexes work while the upgrade is finished', async () => {
  await reach({ workloads: ['sharded-indexes'], operators: ['upgrade'], release: '0.12.0' }, [
    'sharded-indexes pages',
    'sharded-indexes searches',
  ])
})

test('a cluster of an early release rises to the floor without one member, and keeps its keys, jobs and CRDTs', async () => {
  const totals = new Map<string, number>()
  for (let seed = 1; seed <= 4; seed++) {
    const given = drawMixedWith(seed, { workloads: ['bank', 'queue', 'available'], operators: ['floor'] })
    const { problems, tally } = await MIXED.run(given, { yieldMacrotask })
    assert.deepEqual(problems, [], `seed ${seed}`)
    for (const [name, count] of Object.entries(tally)) totals.set(name, (totals.get(name) ?? 0) + count)
  }
  for (const counter of ['floor rises without a member', 'floor crashes during the rise'])
    assert.ok(totals.has(counter), counter)
})
