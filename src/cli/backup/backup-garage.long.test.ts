/** Garage ignores `If-None-Match`, so each command waits for its lock, and this takes a minute. */
import { test } from 'node:test'
import { lacks, roundTrip, startGarage, startSource } from './targets.testkit.ts'

test('a backup into a bucket of Garage is restored and pruned', { skip: lacks('garage') }, async (t) => {
  const source = await startSource(t)
  await t.test('with Garage running', async (inner) => {
    await roundTrip(source, await startGarage(inner, source.directory))
  })
})
