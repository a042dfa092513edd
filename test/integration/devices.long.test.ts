/** Tests offline clients over HTTP, with real servers and directories. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { openEdge, type Edge, type EdgeOptions } from '../../src/edge.ts'
import { Skein, type AvailableSpace, type Client } from '../../src/index.ts'
import { retryIfStale } from '../support/carts.testkit.ts'
import { startCluster, type TestCluster } from '../support/cluster.testkit.ts'

const NOBODY = 'http://127.0.0.1:9'

let cluster: TestCluster
let client: Client
let space: AvailableSpace
const directory = mkdtempSync(join(tmpdir(), 'skein-devices-'))
const urlOf = (server: number): string => `http://${cluster.servers[server]?.address}/skein/notes`

before(async () => {
  cluster = await startCluster(3)
  client = Skein.connect({ endpoints: cluster.endpoints })
  await client.spaces.create('notes', { kind: 'available' })
  space = client.space('notes', { kind: 'available' })
  await space.register('warm').put('up')
})
after(async () => {
  client?.close()
  await cluster?.close()
  rmSync(directory, { recursive: true, force: true })
})

const open = async (name: string, options: Partial<EdgeOptions> = {}): Promise<Edge> =>
  openEdge({
    url: urlOf(0),
    person: 'ann',
    keep: ['ann/'],
    token: async () => space.deviceToken({ person: 'ann', write: ['ann/'] }),
    directory: join(directory, name),
    ...options,
  })

/** Resolves once the device's state satisfies `isTrue`. */
async function shown(edge: Edge, isTrue: () => boolean): Promise<void> {
  await new Promise<void>((resolve) => {
    const stop = edge.subscribe(look)
    function look(): void {
      if (!isTrue()) return
      stop()
      resolve()
    }
    look()
  })
}

test('a device shows its writes at once, and another one at another server gets them', async () => {
  const [phone, laptop] = [await open('phone'), await open('laptop', { url: urlOf(1) })]
  const title = phone.register('ann/title')
  const write = title.put('Oslo')
  assert.equal(title.value, 'Oslo')
  await write.kept
  await write.sent
  phone.counter('ann/likes').add(2)
  phone.set('ann/tags').add('north')
  phone.register('ann/plan', JSON).put({ days: 3 })
  // The changes may arrive separately.
  const expected = JSON.stringify(['Oslo', 2, ['north'], true])
  await shown(laptop, () => {
    const [title, plan] = [laptop.register('ann/title').value, laptop.register('ann/plan').value]
    const [likes, tags] = [laptop.counter('ann/likes').value, laptop.set('ann/tags').values]
    return JSON.stringify([title, likes, tags, plan !== undefined]) === expected
  })
  assert.deepEqual(laptop.register('ann/plan', JSON).value, { days: 3 })
  const plan = laptop.register<{ readonly days: number }>('ann/plan', JSON)
  const days: number | undefined = plan.value?.days
  // @ts-expect-error The type that a program has named holds for what it writes as well.
  const mistake = (): unknown => plan.put({ hours: 3 })
  // Programs that name no type are compiled as before.
  assert.deepEqual([days, typeof mistake, laptop.register('ann/plan', JSON).value.days], [3, 'function', 3])
  assert.equal(await retryIfStale(async () => space.register('ann/title').get({ atMostStaleMs: 0 })), 'Oslo')
  await phone.close()
  await laptop.close()
})

test('offline writes are sent later, even after a restart, and concurrent values both survive', async () => {
  const offline = await open('train', { url: NOBODY })
  await offline.register('ann/seat').put('window').kept
  await offline.counter('ann/trips').add().kept
  assert.deepEqual([offline.state.online, offline.state.unsent], [false, 2])
  await assert.rejects(offline.forget(), /2 writes are not sent/)
  await offline.close()
  await space.register('ann/seat').put('aisle')

  const online = await open('train', { url: urlOf(2) })
  assert.equal(online.register('ann/seat').value, 'window')
  await shown(online, () => online.state.unsent === 0 && online.register('ann/seat').values.length === 2)
  assert.deepEqual([...online.register('ann/seat').values].toSorted(), ['aisle', 'window'])
  assert.equal(online.counter('ann/trips').value, 1)
  await online.register('ann/seat').put('aisle').sent
  assert.deepEqual(await retryIfStale(async () => space.register('ann/seat').all({ atMostStaleMs: 0 })), ['aisle'])
  await online.close()
})

test('a forbidden write is rejected with a reason, and blocks no other', async () => {
  const phone = await open('refused', {
    keep: ['team/'],
    token: async () => space.deviceToken({ person: 'ann', read: ['team/'], write: ['team/ann/'] }),
  })
  const [forbidden, allowed] = [phone.register('team/plan').put('mine'), phone.register('team/ann/day').put('Monday')]
  await allowed.sent
  await assert.rejects(forbidden.sent, /ann may not write this/)
  const [refusal] = phone.state.refused
  assert.deepEqual([refusal?.name, refusal?.value], ['team/plan', 'mine'])
  assert.equal(phone.register('team/plan').value, undefined)
  refusal?.dismiss()
  assert.deepEqual(phone.state.refused, [])
  await phone.close()
})

test('a device without a valid token gets no data, and reports why', async () => {
  const wanted: readonly [Partial<EdgeOptions>, RegExp][] = [
    [{ token: () => 'nonsense' }, /no offline client token/],
    [{ token: () => ({ token: 'in an object' }) as never }, /gave no token: it returned another object/],
    [{ keep: ['bob/'] }, /does not allow reading the prefix "bob\/"/],
    [{ url: `http://${cluster.servers[0]?.address}/skein/missing` }, /no space/],
  ]
  for (const [place, [options, why]] of wanted.entries()) {
    const phone = await open(`token-${place}`, options)
    await shown(phone, () => phone.state.trouble !== undefined)
    assert.match(phone.state.trouble ?? '', why)
    await phone.close()
  }
  await assert.rejects(space.deviceToken({ person: '', read: ['a'] }), /user name of an offline client/)
  await assert.rejects(space.deviceToken({ person: 'ann' }), /name `read` or `write`/)
  await assert.rejects(space.deviceToken({ person: 'ann', read: 'news/' as never }), /arrays of prefixes/)
  await assert.rejects(
    space.deviceToken({ person: 'ann', read: ['a'], ttlSeconds: '5' as never }),
    /ttlSeconds must be/,
  )
})

test('invalid options are rejected, and the directory stays unlocked', async () => {
  const wrong: readonly object[] = [{ keep: [] }, { keep: undefined }, { keep: 'ann/' }, { url: undefined }]
  for (const options of wrong) await assert.rejects(open('wrong', options), { code: 'invalid-request' })
  await (await open('wrong')).close()
})

test('CORS allows every origin, because browsers do not attach the token automatically', async () => {
  const origin = 'https://app.example'
  const asked = await fetch(`${urlOf(0)}/push`, { method: 'OPTIONS', headers: { origin } })
  assert.deepEqual([asked.status, asked.headers.get('access-control-allow-origin')], [200, '*'])
  assert.match(asked.headers.get('access-control-allow-headers') ?? '', /authorization/)
  const refused = await fetch(`${urlOf(0)}/push`, { method: 'POST', headers: { origin }, body: '{}' })
  assert.deepEqual([refused.status, refused.headers.get('access-control-allow-origin')], [401, '*'])
})

test('on Node.js a device needs a directory, although the same types fit programs for browsers', async () => {
  const likeInBrowsers = { url: NOBODY, person: 'ann', keep: ['ann/'], token: (): string => '' }
  await assert.rejects(openEdge(likeInBrowsers), { code: 'invalid-request', message: /needs the option directory/ })
})

test('a directory is exclusive to one process and one user', async () => {
  const phone = await open('shared')
  await assert.rejects(open('shared'), { code: 'data-in-use' })
  await phone.close()
  await assert.rejects(open('shared', { person: 'bob' }), /another person/)
  const again = await open('shared')
  await again.forget()
})

test('nothing is left of a device that was forgotten, and it takes no more writes', async () => {
  const phone = await open('forgotten', { url: NOBODY })
  phone.register('ann/secret').put('diary')
  await phone.forget({ force: true })
  assert.throws(() => phone.register('ann/secret').put('diary'), /was closed/)
  const next = await open('forgotten', { url: NOBODY, person: 'bob' })
  assert.deepEqual([next.state.unsent, next.register('ann/secret').value], [0, undefined])
  await next.close()
})

test('a device refreshes an expired token and continues', async () => {
  let asked = 0
  const token = async (): Promise<string> => {
    asked++
    return space.deviceToken({ person: 'ann', write: ['ann/'], ttlSeconds: asked === 1 ? 1 : 600 })
  }
  const phone = await open('ended', { token })
  await shown(phone, () => phone.state.online)
  await new Promise((resolve) => {
    setTimeout(resolve, 1_100)
  })
  await space.register('ann/late').put('heard')
  await shown(phone, () => phone.register('ann/late').value === 'heard')
  assert.equal(asked, 2)
  await phone.close()
})

test('writes are never sent under another user’s token', async () => {
  const offline = await open('lent', { url: NOBODY })
  await offline.register('ann/own').put('by ann').kept
  await offline.close()
  const lent = await open('lent', { token: async () => space.deviceToken({ person: 'bob', write: ['ann/'] }) })
  await shown(lent, () => lent.state.trouble !== undefined)
  assert.match(lent.state.trouble ?? '', /the token is for the user bob/)
  assert.equal(lent.state.unsent, 1)
  await lent.close()
  const back = await open('lent')
  await shown(back, () => back.state.unsent === 0)
  assert.deepEqual(back.state.refused, [])
  await back.close()
})

test('a batch is taken by the server that it names, whichever one passes it on', async () => {
  const token = await space.deviceToken({ person: 'ann', write: ['ann/'] })
  const ask = async (server: number, call: string, body: object): Promise<Response> =>
    fetch(`${urlOf(server)}/${call}`, {
      method: 'POST',
      headers: { authorization: `Bearer ${token}` },
      body: JSON.stringify({ person: 'ann', ...body }),
    })
  const reader = (await ask(0, 'pull', { prefixes: [btoa('ann/')] })).body?.getReader()
  const [line = ''] = new TextDecoder().decode((await reader?.read())?.value).split('\n')
  await reader?.cancel()
  const { life, server, door } = (JSON.parse(line) as { readonly result: Record<string, string> }).result
  const write = { type: 'COUNTER', name: btoa('ann/once'), action: 'PUT', amount: '1' }
  const batch = { life, server, door, attempt: 1, device: btoa('0123456789abcdef'), number: 1, writes: [write] }
  const push = async (at: number): Promise<unknown> => (await ask(at, 'push', batch)).json()
  // Send to another server first, before the batch can have replicated to it from the target server.
  const answers = [await push(1), ...(await Promise.all([2, 0].map(push)))]
  for (const answer of answers) assert.deepEqual(answer, answers[0])
  assert.equal((answers[0] as { readonly results: readonly object[] }).results.length, 1)
  assert.equal(await retryIfStale(async () => space.counter('ann/once').get({ atMostStaleMs: 0 })), 1)
})
