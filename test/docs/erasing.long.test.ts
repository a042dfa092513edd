/** The commands of "Erasing data" leave a deleted value in no file of a server, and in no later backup. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { commandsOf, enableUsers, securedClusters } from './runbooks.testkit.ts'

const [SECRET, KEPT] = ['the confidential text', 'the text of another tenant']

function filesWith(directory: string, text: string): readonly string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) => {
    const path = join(directory, name)
    // Closing a lock file would release this process's locks, and temporary files come and go.
    return !/lock|unfinished/i.test(name) && statSync(path).isFile() && readFileSync(path).includes(text)
  })
}

test('erased values are in no file of a server or of a later backup', { skip: missing('openssl') }, async (t) => {
  const { client, run, directory } = await securedClusters(t)(3)
  await enableUsers(client)
  await client.spaces.create('carts', { kind: 'available' })
  const cart = client.space('carts', { kind: 'available' }).register('acme')
  await cart.put(SECRET)
  await cart.delete()
  for (let i = 0; i < 60; i++) {
    const times = [1, 40, 700][i % 3] ?? 1
    await client.put(`tenants/acme/${i % 20}`, SECRET.repeat(times))
    await client.put(`tenants/other/${i}`, KEPT.repeat(times))
  }
  assert.ok(filesWith(directory, SECRET).length >= 3)

  const [remove, write, reclaim, defragment] = commandsOf('security', 'Erasing data')
  for (const words of [remove, write, reclaim]) await run(words)
  await run(['backup', 'create', join(directory, 'backup'), '--all-spaces'])
  assert.deepEqual(filesWith(directory, SECRET), [])
  assert.notDeepEqual(filesWith(join(directory, 'backup'), KEPT), [])
  await run(defragment)
  assert.equal((await client.range({ prefix: 'tenants/', countOnly: true })).count, 60)
})
