/** Errors in application callbacks must not affect the offline client. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { webClock, webRandom } from '../../platform/world/web/index.ts'
import { createMemoryStore, openOn, type Edge } from './index.ts'

type Told = { readonly warnings: string[]; readonly asked: string[] }

/** Opens an offline client with no reachable server. */
async function open(token: () => string | Promise<string>): Promise<Told & { readonly edge: Edge }> {
  const told: Told = { warnings: [], asked: [] }
  const platform = {
    clock: webClock,
    random: webRandom,
    store: createMemoryStore(),
    warn: (code: string, message: string) => void told.warnings.push(`${code}: ${message}`),
    ask(request: { readonly token: string }) {
      told.asked.push(request.token)
      return () => undefined
    },
  }
  const edge = await openOn(platform, { url: 'http://127.0.0.1/skein/notes', person: 'ann', keep: ['a'], token })
  return { ...told, edge }
}

const settled = async (): Promise<void> => new Promise((resolve) => void setTimeout(resolve, 20))

test('a throwing subscriber affects neither the write nor other subscribers', async () => {
  const { edge, warnings } = await open(() => 'good')
  let heard = 0
  edge.subscribe(() => {
    throw undefined
  })
  edge.subscribe((): unknown => Promise.reject(new Error('the page is gone')))
  edge.subscribe(() => void heard++)
  const { kept } = edge.register('a').put('first')
  assert.equal(edge.register('a').value, 'first')
  await kept
  await settled()
  assert.ok(heard > 0)
  assert.ok(
    warnings.includes('callback-failed: a subscriber of the offline client has thrown: undefined'),
    String(warnings),
  )
  assert.ok(warnings.includes('callback-failed: a subscriber of the offline client has thrown: the page is gone'))
  await edge.close()
})

test('the token callback is retried after any kind of failure', async () => {
  const answers: (() => string)[] = [
    () => {
      throw Object.create(null)
    },
    () => undefined as unknown as string,
    () => 'good',
  ]
  const { edge, asked } = await open(() => (answers.shift() ?? (() => 'good'))())
  await settled()
  assert.match(edge.state.trouble ?? '', /the token function gave no token: something that cannot be read/)
  edge.connect()
  await settled()
  assert.match(edge.state.trouble ?? '', /the token function gave no token: it returned .*, not a string/)
  edge.connect()
  await settled()
  assert.deepEqual(asked, ['good'])
  await edge.close()
})

test('a value that JSON would lose is rejected or warned about', async () => {
  const { edge, warnings } = await open(() => 'good')
  const account = edge.register<unknown>('a', JSON)
  account.put({ balance: 100 })
  const promise = Promise.reject(new Error('nobody hears this'))
  assert.throws(() => account.put(promise), { code: 'invalid-request', message: /the value is a promise.* await it/ })
  assert.throws(() => account.put({ balance: promise }), { message: /the field balance of the value is a promise/ })
  assert.throws(() => account.put(undefined), { code: 'invalid-request' })
  assert.throws(() => edge.set('a').add(promise as unknown as string), { code: 'invalid-request' })
  assert.deepEqual(account.value, { balance: 100 })
  assert.throws(() => account.put({ items: new Map([['a', 1]]) }), /the field items of a value is of the type Map/)
  assert.deepEqual([account.value, warnings], [{ balance: 100 }, []])
  await edge.close()
})

test('a value that cannot be decoded hides no later one', async () => {
  const { edge } = await open(() => 'good')
  edge.register('a').put('no number')
  const numbers = edge.register<number>('a', { stringify: String, parse: (text) => JSON.parse(text) as number })
  assert.throws(() => numbers.value, SyntaxError)
  numbers.put(7)
  assert.equal(numbers.value, 7)
  await edge.close()
})
