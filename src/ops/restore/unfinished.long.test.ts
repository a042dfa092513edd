/** Backups, pruning and `doctor` beside each state that an interrupted command leaves. */
import assert from 'node:assert/strict'
import type { Client } from '../../client/index.ts'
import { chooseSnapshot, prune, type SaveReport } from '../backup/index.ts'
import { examineUnfinishedCommands } from '../doctor/unfinished-commands.ts'
import { restoreBucket, restoreOneSpace } from './index.ts'
import { Interrupted, neverOpening, operatorTest, type OpenSnapshot, type Operator } from './operator.testkit.ts'

const NAME = 'orders'
const KINDS = ['strong space', 'space by value', 'sharded space', 'available space', 'bucket'] as const
type Kind = (typeof KINDS)[number]
const EXPIRED = { beforeMs: 2 ** 42, owner: 'test' }

async function fill({ client, s3 }: Operator, kind: Kind): Promise<unknown> {
  if (kind === 'bucket') return client.buckets.create(NAME).then(async () => s3('PUT', `/${NAME}/a`))
  if (kind === 'sharded space') {
    await client.spaces.createSharded(NAME)
    return client.space(NAME, { kind: 'sharded' }).put('a/1', '')
  }
  await client.spaces.create(NAME, { kind: kind === 'available space' ? 'available' : 'strong' })
  if (kind !== 'available space') return client.space(NAME).put('a', '')
  // It fills a batch, which is then sent before the end.
  return client.space(NAME, { kind: 'available' }).register('a').put('x'.repeat(270_000))
}

async function remove({ client, s3 }: Operator, kind: Kind): Promise<unknown> {
  return kind === 'bucket' ? s3('DELETE', `/${NAME}/a`, `/${NAME}`) : client.spaces.delete(NAME)
}

const restoreIt = async (restore: OpenSnapshot, kind: Kind): Promise<unknown> =>
  kind === 'bucket' ? restoreBucket(restore, restore.objects, { start: `${NAME}/` }) : restoreOneSpace(restore, NAME)

async function interrupt(operator: Operator, snapshot: SaveReport, kind: Kind): Promise<void> {
  if (kind === 'space by value') {
    await fill(operator, kind)
    await operator.client.space(NAME).delete('a')
  }
  const restore = await operator.open(snapshot)
  const onProgress = (action: string): void => {
    if (action === 'restoring') throw new Interrupted()
  }
  await assert.rejects(restoreIt({ ...restore, objects: neverOpening(restore.objects), onProgress }, kind), Interrupted)
}

async function findingsOf(client: Client): Promise<readonly string[]> {
  const findings = await examineUnfinishedCommands(client, await client.spaces.list(), { line: (words) => words })
  return findings.map(({ code }) => code)
}

for (const kind of KINDS)
  operatorTest(`an interrupted restore of a ${kind} is known, and keeps its snapshot`, async (operator) => {
    const { client, context, save, open } = operator
    await fill(operator, kind)
    const whole = await save()
    await remove(operator, kind)
    const without = await save()
    await interrupt(operator, whole, kind)
    // This key sorts after the marker.
    if (kind === 'sharded space') await client.space(NAME, { kind: 'sharded' }).put('z/1', 'live')
    // A closed space shows in the metrics instead.
    assert.deepEqual(await findingsOf(client), kind === 'strong space' ? [] : ['restore-unfinished'])

    await save()
    const newest = await save()
    assert.deepEqual(
      newest.manifest.staleSpaces?.map((one) => [one.bucket ?? one.name, one.isRestoring]),
      [[NAME, true]],
    )
    assert.deepEqual((await prune(context, EXPIRED)).kept, [whole.name, without.name, newest.name])
    await assert.rejects(prune(context, { snapshot: whole.name, owner: 'test' }), { code: 'invalid-request' })
    const choice = { at: undefined, needsObjects: true, warn() {} }
    await assert.rejects(chooseSnapshot(context, choice), { hint: new RegExp(`all of it: --at ${whole.name}`) })
    assert.equal((await chooseSnapshot(context, { ...choice, space: 'default' })).name, newest.name)

    await restoreIt(await open(whole), kind)
    const { name, manifest } = await save()
    assert.deepEqual(
      [manifest.staleSpaces, await findingsOf(client), (await prune(context, EXPIRED)).kept],
      [undefined, [], [name]],
    )
  })

operatorTest('the backup of a partly restored space does not pass for all of it', async (operator) => {
  const kind = 'available space'
  await fill(operator, kind)
  const whole = await operator.save()
  await remove(operator, kind)
  await interrupt(operator, whole, kind)
  const partial = await operator.save()
  await remove(operator, kind)
  await restoreIt(await operator.open(partial), kind)
  assert.match(operator.lines.join('\n'), /gets only a part of its data.*\nexit 1\norders has the values/)
})

operatorTest('doctor names an interrupted undo until it is repeated', async ({ client }) => {
  const { op } = client.with({})
  const { revision } = await client.writeMany(Array.from({ length: 101 }, (_, i) => op.put(`a/${i}`, i)))
  await client.deleteRange({ prefix: 'a/' })
  const killed = new AbortController()
  await assert.rejects(client.undo({ prefix: 'a/', revision, signal: killed.signal, onKey: () => killed.abort() }))
  assert.deepEqual(await findingsOf(client), ['undo-unfinished'])
  await client.undo({ prefix: 'a/', revision })
  assert.deepEqual(await findingsOf(client), [])
})
