/** Tests the default codec, nesting, reverse scans and schemas of views. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { text, utf8 } from '../../platform/base/index.ts'
import { codecs, type Codec } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

const keysOf = (entries: readonly { readonly key: string }[]): string => entries.map(({ key }) => key).join()

clusterTest('views default to JSON and nest, inheriting their codec', async ({ clients: [client], warnings }) => {
  const tenant = client.with({ prefix: 'acme/' })
  const users = tenant.with<{ name: string }>({ prefix: utf8('user/') })
  const notes = tenant.with({ prefix: 'note/', codec: codecs.text }).with({ prefix: 'old/' })
  const watch = users.watch()
  await watch.started
  await users.put('ann', { name: 'Ann' })
  await notes.put('1', 'plain')
  const stored = (await client.scan({ prefix: 'acme/' }).all()).map(({ key, value }) => `${text(key)}=${text(value)}`)
  assert.deepEqual(stored, ['acme/note/old/1=plain', 'acme/user/ann={"name":"Ann"}'])
  for await (const { events } of watch) {
    assert.deepEqual([events[0]?.entry.key, events[0]?.entry.value.name], ['ann', 'Ann'])
    break
  }
  assert.equal(await users.deleteRange({}), 1)
  assert.equal(keysOf(await tenant.scan().all()), 'note/old/1')
  await assert.rejects(tenant.with({ prefix: '\ud800' }).with({ prefix: 'a/' }).put('a', 1), /prefix/)
  for (const wrong of ['user/', utf8('user/'), codecs.text, undefined, { codec: codecs.json }])
    for (const parent of [client, tenant]) assert.throws(() => parent.with(wrong as never), { code: 'invalid-request' })
  await assert.rejects(notes.get('1', { stale: true } as never), /view.get has no option "stale"/)
  assert.deepEqual(warnings, [])
})

clusterTest('views of a sharded space nest, but a chain that once dropped its prefix is refused', async (scene) => {
  const [client] = scene.clients
  await client.spaces.createSharded('users', { splits: ['m/'] })
  const users = client.space('users', { kind: 'sharded' })
  const codec = codecs.text
  users.with({ prefix: '/user:' })
  assert.equal(scene.warnings.length, 0)
  await users.with({ prefix: 'ann/' }).with({ prefix: 'json/' }).put('1', { a: 1 })
  await users.with({ prefix: 'ann/', codec }).with({ prefix: 'text/' }).put('1', 'a')
  await users.with({ prefix: 'ann/' }).with({ prefix: 'text/', codec }).put('2', 'b', { keepTtl: true })
  assert.match(scene.warnings.join('\n'), /^one-partition: .*$/)
  assert.throws(() => users.with({ prefix: 'ann/', codec }).with({ prefix: 'zoe/', codec }), /name the codec only once/)
  await users.with({ prefix: 'zoe/', codec }).put('1', 'c')
  const all = await users.scan({ reverse: true, pageSize: 2 }).all()
  assert.deepEqual(
    all.map(({ key, value }) => `${key}=${value}`),
    ['zoe/1=c', 'ann/text/2=b', 'ann/text/1=a', 'ann/json/1={"a":1}'],
  )
  assert.equal(keysOf(await users.scan({ reverse: true, to: 'm/', limit: 1 }).all()), 'ann/text/2')
  await assert.rejects(
    users.update('ann/a', () => 'a', { ttlSeconds: 5 }),
    { code: 'space-kind' },
  )
})

clusterTest('a reverse scan reads one revision, from the end of its range', async ({ clients: [client] }) => {
  const view = client.with<number>({ prefix: 'n/' })
  await client.writeMany(Array.from('abcdefg', (key) => view.op.put(key, 1)))
  await client.put('o', 'outside')
  const seen: string[] = []
  for await (const { key } of view.scan({ reverse: true, pageSize: 2 })) {
    seen.push(key)
    await view.put('a+', 1)
  }
  assert.equal(seen.join(''), 'gfedcba')
  assert.equal(keysOf(await view.scan({ reverse: true, from: 'b', to: 'e', pageSize: 1 }).all()), 'd,c,b')
  assert.equal(keysOf(await view.scan({ reverse: true, limit: 3, pageSize: 2 }).all()), 'g,f,e')
  const raw = await client.scan({ prefix: '', reverse: true, limit: 2, pageSize: 1 }).all()
  assert.equal(raw.map(({ key }) => text(key)).join(), 'o,n/g')
})

clusterTest('a schema validates writes and reads, and names the field', async ({ clients: [client] }) => {
  const schema = z.object({ name: z.string(), tags: z.array(z.string()).default([]), more: z.unknown().optional() })
  const users = client.with({ prefix: 'user/', codec: codecs.json(schema) })
  // @ts-expect-error The type is inferred from the schema.
  await assert.rejects(users.put('bad', { name: 7, tags: [] }), {
    code: 'codec-failed',
    message: /user\/bad.*: name: /,
    hint: /^Correct the value/,
  })
  assert.equal(await users.get('bad'), undefined)
  await client.put('user/old', '{"name":"Old"}')
  await client.put('user/wrong', '{"name":"Wrong","tags":[1,2,3,4,5]}')
  const [old, wrong] = await users.scan().all()
  assert.deepEqual(old?.value, { name: 'Old', tags: [] })
  assert.throws(() => wrong?.value, { code: 'codec-failed', message: /: tags\.0: .*; and 2 more$/ })
  await assert.rejects(users.put('map', { name: 'Map', tags: [], more: new Map() }), /the field more .* Map/)
})

test('a schema accepts only what can be read back, and transforms once', () => {
  const roundTrip = <T>(codec: Codec<T>, value: T): T => codec.decode(codec.encode(value))
  const date = new Date(1_000)
  assert.throws(() => codecs.json(z.date()).encode(date), /expected date, received string/)
  assert.deepEqual(roundTrip(codecs.json(z.string().transform((iso) => new Date(iso))), date), date)
  assert.equal(roundTrip(codecs.json(z.string().transform((name) => `${name}!`)), 'a'), 'a!')
})

test('a schema may be a function, and must be synchronous', () => {
  const validate = () => ({ value: 1, issues: [{ message: 'too small', path: [{ key: 'a' }, Symbol('b')] }] })
  const callable = Object.assign(() => undefined, { '~standard': { version: 1, validate } } as const)
  assert.throws(() => codecs.json(callable).encode(1), { message: 'a.Symbol(b): too small' })
  const asynchronous = codecs.json(z.string().refine(async () => true))
  assert.throws(() => asynchronous.encode('a'), /the schema is asynchronous/)
  assert.throws(() => asynchronous.decode(utf8('"a"')), /the schema is asynchronous/)
  for (const wrong of [{}, null, 'User']) assert.throws(() => codecs.json(wrong as never), { code: 'invalid-request' })
})

clusterTest(
  'update and transact refuse to repeat a transform, and a put warns of it',
  async ({ clients: [client], warnings }) => {
    // A field that differs on every read must not hide the others.
    let reads = 0
    const cases: readonly (readonly [z.ZodType, unknown])[] = [
      [z.number().transform((euros) => euros * 100), 1],
      [z.number().transform((cents) => Math.round(cents / 100)), 300],
      [z.array(z.string().transform((title) => title.replaceAll('&', '&amp;'))), ['a & b']],
    ]
    for (const [field, input] of cases) {
      const posts = client.with({ codec: codecs.json(z.object({ field, likes: z.number().transform(() => reads++) })) })
      const { revision } = await posts.put('post', { field: input, likes: 0 })
      const liked = posts.update('post', (post) => post && { ...post, likes: 1 })
      await assert.rejects(liked, { code: 'codec-failed', message: /"post": .* not idempotent/ })
      const rewritten = client.transact(async (tx) =>
        tx.do(posts.op.put('post', (await tx.get(posts, 'post')) as never)),
      )
      await assert.rejects(rewritten, { code: 'codec-failed', message: /not idempotent/ })
      assert.equal((await posts.get('post'))?.modRevision, revision)
    }
    assert.match(warnings[0] ?? '', /^transform-repeats: /)
  },
)

clusterTest(
  'update accepts idempotent transforms, and keeps stripped fields',
  async ({ clients: [client], warnings }) => {
    let reads = 0
    const schema = z.object({ name: z.string().trim(), born: z.coerce.date(), tags: z.array(z.string()).default([]) })
    const users = client.with({ codec: codecs.json(schema) })
    await client.put('ann', '{"born":1000,"name":" Ann"}')
    await users.update('ann', (ann) => ann && { ...ann, name: `${ann.name}e ` })
    assert.deepEqual((await users.get('ann'))?.value, { name: 'Anne', born: new Date(1_000), tags: [] })
    await client
      .with({ codec: codecs.json(schema.transform((user) => ({ ...user, read: reads++ }))) })
      .update('ann', (ann) => ann)
    assert.equal(warnings.length, 0)
    await users.update('ann', (ann) => ann)
    assert.match(text((await client.get('ann'))?.value ?? utf8('')), /"read":/)
  },
)

test('a schema with Yup’s interface is validated synchronously', () => {
  const standard = { version: 1, vendor: 'yup', validate: async (value: unknown) => ({ value }) } as const
  const schema = { '~standard': standard, validateSync: (value: unknown) => z.number().parse(value) }
  assert.equal(codecs.json(schema).decode(utf8('7')), 7)
  assert.throws(() => codecs.json(schema).encode('7'), /expected number/)
})

clusterTest('update refuses a new value that the next read would transform', async ({ clients: [client] }) => {
  const prices = client.with({ codec: codecs.json(z.number().transform((euros) => euros * 100)) })
  await client.put('tea', '1')
  await assert.rejects(
    prices.update('tea', (cents = 0) => cents + 1),
    { hint: /Apply the transform before the write/ },
  )
  assert.equal((await prices.get('tea'))?.value, 100)
})

clusterTest('update refuses to repeat a transform on items that it moves', async ({ clients: [client] }) => {
  const prices = client.with({ codec: codecs.json(z.array(z.number().transform((euros) => euros * 100))) })
  await prices.put('list', [1, 2])
  for (const move of [(list: number[] = []) => list.slice(1), (list: number[] = []) => list.toReversed()])
    await assert.rejects(prices.update('list', move), { code: 'codec-failed' })
  assert.deepEqual((await prices.get('list'))?.value, [100, 200])
})
