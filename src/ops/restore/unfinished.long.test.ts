/** Backups, pruning and `doctor` beside each state that an interrupted command leaves. */
import assert from 'node:assert/strict'
import type { Client } from '../../client/index.ts'
import { backUp } from '../../lab/index.ts'
import { chooseSnapshot, prune, type SaveReport } from '../backup/index.ts'
import { examineUnfinishedCommands } from '../doctor/unfinished-commands.ts'
import { restoreAllSpaces, restoreBucket, restoreOneSpace } from './index.ts'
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
  const findings = await examineUnfinishedCommands(
    client,
    await client.spaces.list(),
    { line: (words) => words },
    () => () => undefined,
  )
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

const stop = async (): Promise<never> => Promise.reject(new Interrupted())

/** The nightly jobs keep `whole` until `finish` has run, and `default` has no write. */
async function checkProtected(
  { client, context, save }: Operator,
  whole: SaveReport,
  unfinished: readonly string[],
  finish: () => Promise<unknown>,
): Promise<void> {
  assert.deepEqual(
    await findingsOf(client),
    unfinished.map(() => 'restore-unfinished'),
  )
  const { staleSpaces = [] } = (await save()).manifest
  assert.deepEqual(staleSpaces.map((one) => one.bucket ?? one.name).toSorted(), unfinished)
  assert.ok((await prune(context, EXPIRED)).kept.includes(whole.name))
  await assert.rejects(chooseSnapshot(context, { at: undefined, needsObjects: true, warn() {} }), { code: 'not-found' })
  await finish()
  const { name } = await save()
  assert.deepEqual([await client.leases(), (await prune(context, EXPIRED)).kept], [[], [name]])
  assert.equal((await client.range({ prefix: '' })).header?.revision, 1)
}

for (const to of [NAME, 'other'])
  operatorTest(`an interrupted restore into the existing bucket ${to} keeps its snapshot`, async (operator) => {
    await fill(operator, 'bucket')
    const whole = await operator.save()
    await remove(operator, 'bucket')
    await operator.client.buckets.create(to)
    await operator.save()
    const restore = await operator.open(whole)
    const { objects } = restore
    const options = { start: `${NAME}/`, ...(to !== NAME && { to }) }
    const failing = { ...objects, calls: { ...objects.calls, restoreFile: stop } }
    await assert.rejects(restoreBucket(restore, failing, options), Interrupted)
    // The restore of a prefix does not complete that of the bucket.
    await restoreBucket(restore, objects, { ...options, start: `${NAME}/a` })
    await checkProtected(operator, whole, [to], async () => restoreBucket(restore, objects, options))
  })

for (const ending of ['repeated', 'given up'])
  operatorTest(`a restore that stops between two spaces keeps its snapshot until it is ${ending}`, async (operator) => {
    const { client } = operator
    const all = { names: ['first', 'second'], replaces: false }
    for (const name of all.names) {
      await client.spaces.create(name)
      await client.space(name).put('a', '')
    }
    await fill(operator, 'bucket')
    const whole = await operator.save()
    for (const name of all.names) await client.spaces.delete(name)
    await remove(operator, 'bucket')
    const restore = await operator.open(whole)
    const reserve: Client['spaces']['reserve'] = async (name, options) =>
      name === 'second' ? stop() : client.spaces.reserve(name, options)
    const failing = { ...client, spaces: { ...client.spaces, reserve } }
    await assert.rejects(restoreAllSpaces({ ...restore, client: failing }, all), Interrupted)
    await checkProtected(operator, whole, [NAME, 'second'], async () => {
      if (ending === 'repeated') await restoreAllSpaces(restore, all)
      else for (const id of await client.leases()) await client.revokeLease(id)
    })
  })

for (const kind of ['sharded space', 'available space'] as const)
  operatorTest(`a restore that has only created its ${kind} keeps its snapshot`, async (operator) => {
    const { client } = operator
    await fill(operator, kind)
    const whole = await operator.save()
    await remove(operator, kind)
    const restore = await operator.open(whole)
    const spaces: Client['spaces'] = {
      ...client.spaces,
      create: async (name, options) => client.spaces.create(name, options).then(stop),
      createSharded: async (name, options) => client.spaces.createSharded(name, options).then(stop),
    }
    await assert.rejects(restoreOneSpace({ ...restore, copies: 1_000 }, NAME), { code: 'invalid-request' })
    assert.deepEqual(await client.leases(), [])
    await assert.rejects(restoreOneSpace({ ...restore, client: { ...client, spaces } }, NAME), Interrupted)
    await checkProtected(operator, whole, [NAME], async () => restoreOneSpace(restore, NAME))
  })

for (const isInterrupted of [false, true])
  operatorTest(
    `a restore by value enables authentication first${isInterrupted ? ', and root resumes it' : ''}`,
    async (operator) => {
      const { it, client, context } = operator
      const auth = { username: 'root', password: 'secret' }
      const { world, connectAs } = await operator.open(await operator.save())
      await fill(operator, 'space by value')
      const space = client.space(NAME)
      await space.users.add('root', auth.password)
      await space.users.grant('root', 'root')
      await space.users.enable()
      const whole = await backUp(
        { world, client: connectAs(auth), options: { endpoints: it.cluster.endpoints } },
        context,
      )
      await remove(operator, 'space by value')
      const restore = await operator.open(whole)
      const all = { names: [NAME], replaces: false }
      if (isInterrupted) {
        await interrupt(operator, whole, 'space by value')
        await assert.rejects(space.get('a'), { code: 'authentication-failed' })
        assert.deepEqual(await findingsOf(client), ['restore-unfinished'])
        await assert.rejects(restoreAllSpaces(restore, all), { hint: /--user root/ })
      } else {
        await fill(operator, 'space by value')
        await space.delete('a')
      }
      await restoreAllSpaces({ ...restore, client: isInterrupted ? connectAs(auth) : client }, all)
      await assert.rejects(space.get('a'), { code: 'authentication-failed' })
      const root = connectAs(auth).space(NAME)
      assert.notEqual(await root.get('a'), undefined)
      assert.deepEqual([await root.users.list(), await findingsOf(connectAs(auth))], [['root'], []])
      // As if the restore had been killed before its last step.
      await root.users.add('skein-restore', 'unknown')
      assert.deepEqual(await findingsOf(connectAs(auth)), ['restore-unfinished'])
    },
  )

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
