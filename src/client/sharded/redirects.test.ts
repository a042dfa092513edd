/** Tests a client of a sharded space during shard splits, against a fake server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectClient, type Client, type ShardedSpace } from '../index.ts'
import { withFakeShards } from './fake-shards.testkit.ts'

const usersOf = (client: Client): ShardedSpace => client.space('users', { kind: 'sharded' })

/** Reads `count` changes as `key=value`. */
async function take(watch: ReturnType<ShardedSpace['watch']>, count: number): Promise<readonly string[]> {
  const seen: string[] = []
  for await (const { events } of watch) {
    for (const { entry } of events) seen.push(`${entry.key}=${entry.value}`)
    if (seen.length >= count) return seen
  }
  return seen
}

test('a write follows a redirect to the child shard, and the next goes there directly', () =>
  withFakeShards(async ({ client, asked, cut, simulation }) => {
    const users = usersOf(client)
    await users.put('a/1', '1')
    cut('m/')
    await users.put('z/1', '1')
    assert.deepEqual(asked, ['users.2 Put a/1', 'users.2 Put z/1', 'users.3 Put z/1'])
    // The client refreshes its map while servers do not list the child shard yet.
    await simulation.sleep(5_000)
    await users.put('a/2', '2')
    await simulation.sleep(5_000)
    asked.length = 0
    await users.put('z/2', '2')
    cut('p/')
    assert.equal((await users.get('z/2'))?.value, '2')
    assert.deepEqual(asked, ['users.3 Put z/2', 'users.3 Range z/2', 'users.4 Range z/2'])
  }))

test('a write with a lost response is retried on the same shard, and moves only if rejected there', () =>
  withFakeShards(async ({ client, asked, fates, cut, parts, simulation }) => {
    const users = usersOf(client)
    await users.put('a/1', '1')
    for (const takesEffect of [true, false]) {
      const key = takesEffect ? 'y/1' : 'x/1'
      asked.length = 0
      fates.push({ takesEffect, isLost: true })
      const written = users.put(key, '1')
      // Split between the first attempt and its retry.
      while (asked.length === 0) await simulation.sleep(1)
      cut(takesEffect ? 'y/' : 'x/')
      await written
      assert.deepEqual(asked, [
        `users.2 Put ${key}`,
        `users.2 Put ${key}`,
        ...(takesEffect ? [] : [`users.4 Put ${key}`]),
      ])
    }
    assert.equal(parts.flatMap(({ written }) => Array.from(written)).length, 3)
  }))

test('a write waits until the child shard is open', () =>
  withFakeShards(async ({ client, simulation, cut }) => {
    const users = usersOf(client)
    await users.put('a/1', '1')
    const child = cut('m/', false)
    const written = users.put('z/1', '1')
    await simulation.sleep(700)
    assert.equal(child.written.size, 0)
    child.isOpen = true
    await written
    assert.equal(child.written.size, 1)
  }))

test('a scan returns each key once and in order, despite splits ahead and behind', () =>
  withFakeShards(async ({ client, put, cut }) => {
    const keys = Array.from('abcdefghijklmnopqrstuvwxyz', (letter) => `${letter}/1`)
    for (const key of keys) put(key, '1')
    const seen: string[] = []
    for await (const page of usersOf(client).scan({ pageSize: 3 }).pages()) {
      seen.push(...page.map(({ key }) => key))
      if (seen.length === 6) cut('t/')
      if (seen.length === 9) cut('c/')
      if (seen.length === 21) cut('x/')
    }
    assert.deepEqual(seen, keys)
  }))

test('a watch delivers each change once and in order across splits', () =>
  withFakeShards(async ({ client, put, cut }) => {
    const users = usersOf(client)
    const watch = users.watch()
    await watch.started
    put('a/1', '1')
    put('z/1', '1')
    const child = cut('m/')
    // Parent and child shard continue with independent revisions.
    for (const n of [2, 3]) for (const folder of ['a/', 'z/']) put(`${folder}1`, String(n))
    cut('x/')
    put('n/1', '1')
    put('z/1', '4')
    const seen = await take(watch, 8)
    const inFolder = (folder: string): readonly string[] => seen.filter((change) => change.startsWith(folder))
    assert.deepEqual(inFolder('a/'), ['a/1=1', 'a/1=2', 'a/1=3'])
    assert.deepEqual(inFolder('z/'), ['z/1=1', 'z/1=2', 'z/1=3', 'z/1=4'])
    assert.deepEqual(inFolder('n/'), ['n/1=1'])
    assert.ok(child.revision > 12)

    // A watch resumed from this token neither repeats nor misses a change, despite further splits.
    const { token = '' } = watch
    put('a/1', '4')
    cut('b/')
    put('c/1', '1')
    cut('z/')
    put('z/1', '5')
    const later = await take(users.watch({ after: token }), 3)
    assert.deepEqual(later.toSorted(), ['a/1=4', 'c/1=1', 'z/1=5'])
  }))

test('a watch waits for a shard that its token names but no server lists yet', () =>
  withFakeShards(async ({ simulation, client, put, cut }) => {
    const first = usersOf(client).watch()
    await first.started
    const child = cut('m/')
    put('z/1', '1')
    assert.deepEqual(await take(first, 1), ['z/1=1'])
    const after = first.token ?? ''
    put('z/1', '2')
    // Another client has not seen the redirect.
    const other = connectClient(simulation.process('other').world, { endpoints: ['server:1'] })
    const going = take(usersOf(other).watch({ after }), 1)
    await simulation.sleep(2_000)
    child.isListed = true
    assert.deepEqual(await going, ['z/1=2'])
    other.close()
  }))

test('a token resumes at any moment after a redirect that has the wrong shard id', () =>
  withFakeShards(async ({ client, simulation, put, cut }) => {
    const first = usersOf(client).watch()
    await first.started
    const child = cut('m/', true, 7n)
    put('z/1', '1')
    const tokens = new Set<string>()
    for (let i = 0; i < 500; i++) await simulation.sleep(0.05).then(() => tokens.add(first.token ?? ''))
    first.close()
    child.isListed = true
    assert.equal(tokens.size, 3, 'before the redirect, before the child’s watch is established, and after')
    for (const after of tokens) assert.deepEqual(await take(usersOf(client).watch({ after }), 1), ['z/1=1'])
  }))

test('a watch that begins in an outage waits for the shard map, with or without a cached one', async () => {
  for (const isCached of [false, true])
    await withFakeShards(async ({ simulation, client, put, cut }) => {
      const other = connectClient(simulation.process('other').world, { endpoints: ['server:1'], timeoutMs: 1_000 })
      if (isCached) await usersOf(other).put('a/1', '1')
      const first = usersOf(client).watch({ prefix: 'z/' })
      await first.started
      const child = cut('m/')
      put('z/1', '1')
      assert.deepEqual(await take(first, 1), ['z/1=1'])
      const after = first.token ?? ''
      put('z/1', '2')
      child.isListed = true
      simulation.partition('other', 'server')
      const resumed = take(usersOf(other).watch({ prefix: 'z/', after }), 1)
      await simulation.sleep(30_000)
      simulation.heal('other', 'server')
      assert.deepEqual(await resumed, ['z/1=2'])
      other.close()
    })
})

test('a token survives several splits, but not for keys that it never covered', () =>
  withFakeShards(async ({ client, put, cut, parts }) => {
    const users = usersOf(client)
    const [whole, few] = [users.watch(), users.watch({ prefix: 'a/' })]
    await Promise.all([whole.started, few.started])
    const tokens = [whole.token, few.token]
    whole.close()
    few.close()
    for (const at of ['t/', 'g/', 'w/']) {
      put('a/1', at)
      put('v/1', at)
      cut(at)
      put('z/1', at)
      for (const part of parts) part.isListed = true
    }
    const seen = await take(users.watch({ after: tokens[0] ?? '' }), 9)
    for (const folder of ['a/', 'v/', 'z/'])
      assert.deepEqual(
        seen.filter((change) => change.startsWith(folder)),
        ['t/', 'g/', 'w/'].map((at) => `${folder}1=${at}`),
      )
    assert.equal(seen.length, 9)
    assert.equal((await take(users.watch({ prefix: 'a/', after: tokens[1] ?? '' }), 3)).length, 3)
    // A narrower watch may resume from the token; a wider one would miss changes.
    assert.equal((await take(users.watch({ prefix: 'v/', after: tokens[0] ?? '' }), 3)).length, 3)
    await assert.rejects(take(users.watch({ after: tokens[1] ?? '' }), 1), { code: 'wrong-cluster' })
  }))
