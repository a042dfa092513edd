/** The commands on targets that are shared, damaged or in the wrong place, and on MinIO. */
import assert from 'node:assert/strict'
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Manifest } from '../../ops/backup/index.ts'
import { skein } from '../cli.testkit.ts'
import { withClient } from './backup-files.testkit.ts'
import { saveSpaceFiles } from './space-files.testkit.ts'
import { lacks, roundTrip, startMinio, startSource, variablesOf } from './targets.testkit.ts'

test('backup targets', async (t) => {
  const source = await startSource(t)
  const { directory, address, at, key, s3 } = source
  const setSpaces = (names: readonly string[]): Promise<readonly string[]> =>
    withClient([address], async (client) => {
      const before = (await client.spaces.list()).map(({ name }) => name).filter((name) => name !== 'default')
      for (const name of before) if (!names.includes(name)) await client.spaces.delete(name)
      for (const name of names.filter((one) => !before.includes(one))) {
        await client.spaces.create(name)
        await client.space(name).put('key', name)
      }
      return before.toSorted()
    })

  await t.test('a bucket of MinIO with Object Lock works', { skip: lacks('minio') }, async (inner) => {
    assert.match(await roundTrip(source, await startMinio(inner, directory)), /keeps versions/)
  })

  await t.test('only the files that a directory’s manifest lists are restored, also beside a damaged one', async () => {
    const all = join(directory, 'all')
    await setSpaces(['carts', 'deleted', 'orders'])
    await saveSpaceFiles(all, ['default', 'carts', 'deleted', 'orders'], at)
    await setSpaces(['carts', 'orders'])
    await saveSpaceFiles(all, ['default', 'carts', 'orders'], at)
    copyFileSync(join(all, 'orders.skein'), join(all, 'monday.skein'))
    for (const stray of ['._orders.skein', '.DS_Store', 'carts.skein']) writeFileSync(join(all, stray), 'stray')
    mkdirSync(join(all, 'lost+found'))
    const status = await skein(['backup', 'verify', all])
    assert.equal(status.code, 1)
    assert.match(status.stderr, /carts\.skein/)
    assert.match(status.stdout, /orders\.skein is intact/)
    await setSpaces([])
    const { code, stderr } = await skein(['restore', all, '--all-spaces', ...at])
    assert.equal(code, 1)
    for (const told of [/deleted\.skein is skipped/, /monday\.skein is skipped/, /carts was not restored/])
      assert.match(stderr, told)
    assert.deepEqual(await setSpaces(['carts', 'orders']), ['orders'])
  })

  await t.test('a damaged space does not keep the other spaces and the objects from being restored', async () => {
    const target = join(directory, 'everything')
    assert.equal((await skein(['backup', 'create', target, ...at])).code, 0)
    const [manifest = ''] = readdirSync(join(target, 'moments'))
    const { spaces } = JSON.parse(readFileSync(join(target, 'moments', manifest), 'utf8')) as Manifest
    const [id = ''] = spaces.find(({ name }) => name === 'carts')?.pieces ?? []
    rmSync(join(target, 'pieces', id.slice(0, 2), id))
    rmSync(join(target, 'cluster'))
    await setSpaces([])
    await s3('DELETE', '/photos/cat')
    const { code, stderr } = await skein(['restore', target, '--all-spaces', ...at])
    assert.equal(code, 1)
    assert.match(stderr, /carts was not restored: .* is missing/)
    assert.deepEqual(await setSpaces([]), ['orders'])
    assert.equal((await s3('GET', '/photos/cat')).status, 200)
    assert.match((await skein(['backup', 'verify', target])).stdout, /the space carts: .* is missing/)
  })

  await t.test('a selection that would be ignored, or that names nothing, is refused', async () => {
    const [all, target] = [join(directory, 'all'), join(directory, 'everything')]
    for (const [told, ...words] of [
      [/--at selects nothing/, 'restore', all, '--space', 'orders', '--at', '2020'],
      [/no bucket "nowhere"/, 'restore', target, '--bucket', 'photos', '--to', 'nowhere'],
      [
        /--space can only be used with skein backup create/,
        'backup',
        'prune',
        target,
        '--keep',
        '0',
        '--space',
        'orders',
      ],
      [/no snapshot 2020/, 'backup', 'verify', target, '--at', '2020'],
    ] as const) {
      const { code, stderr } = await skein([...words, ...(words[0] === 'restore' ? at : [])])
      assert.notEqual(code, 0)
      assert.match(stderr, told)
    }
  })

  await t.test('a backup into the cluster itself or into its data directory warns', async () => {
    const env = variablesOf(address, key)
    assert.match((await skein(['backup', 'create', 's3://photos/größe', ...at], { env })).stderr, /cluster itself/)
    const inside = await skein(['backup', 'create', join(directory, 'data', 'S1', 'monday.skein'), ...at])
    assert.equal(inside.code, 0)
    assert.match(inside.stderr, /inside the data directory/)
  })
})
