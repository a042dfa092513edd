/** A backup names what it leaves out, and `--all` leaves out nothing. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { skein } from '../cli.testkit.ts'
import { withClient } from './backup-files.testkit.ts'
import { startSource } from './targets.testkit.ts'

test('each form of a backup names what it leaves out', async (t) => {
  const { directory, address, at, s3 } = await startSource(t)
  await withClient([address], async (client) => {
    await client.spaces.create('billing')
    await client.spaces.createSharded('events', { splits: ['m'] })
    await client.users.add('ann', 'secret')
  })
  const create = async (name: string, ...flags: readonly string[]): Promise<string> => {
    const { code, stderr } = await skein(['backup', 'create', join(directory, name), ...flags, ...at])
    assert.equal(code, 0, stderr)
    return /^This backup leaves out (.*)\. --all saves everything\.$/m.exec(stderr)?.[1] ?? stderr
  }
  const objects = 'the objects in the bucket photos; the access keys'
  assert.equal(await create('plain'), `the spaces billing, events; ${objects}`)
  assert.equal(await create('etcd', '--as', 'etcd', '--json'), `the spaces billing, events; ${objects}`)
  assert.equal(
    await create('one', '--space', 'events'),
    `the spaces billing, default; the users and roles of default; ${objects}`,
  )
  assert.equal(await create('spaces', '--all-spaces'), objects)
  assert.equal(await create('rescue', '--all-spaces', '--serializable'), objects)
  assert.match((await skein(['backup', 'verify', join(directory, 'spaces')])).stdout, /has no objects/)

  assert.equal(await create('everything', '--all'), '')
  await s3('DELETE', '/photos/cat')
  assert.equal((await skein(['restore', join(directory, 'everything'), '--bucket', 'photos', ...at])).code, 0)
  assert.equal((await s3('GET', '/photos/cat')).status, 200)
  assert.equal((await skein(['backup', 'create', join(directory, 'no'), '--all', '--space', 'billing', ...at])).code, 3)
})
