// The same flows on SQLite and on Skein, also concurrently. `better-auth.long.test.ts` runs this under vitest.
import { createRequire } from 'node:module'
import { betterAuth } from 'better-auth'
import { getMigrations } from 'better-auth/db/migration'
import { emailOTP } from 'better-auth/plugins'
import { Skein } from 'skein'
import { skeinAdapter } from 'skein/better-auth'
import { afterAll, expect, test } from 'vitest'

const { DatabaseSync } = createRequire(import.meta.url)('node:sqlite')
const skein = Skein.open({ dataDirectory: process.env.DATA_DIRECTORY, listen: process.env.STORE_ADDRESS })
afterAll(() => skein.stop())

let prefixes = 0
const onSkein = () => skeinAdapter(skein.client, { prefix: `auth${prefixes++}/` })
const plainPassword = { hash: async (text) => text, verify: async ({ hash, password }) => hash === password }
const person = (name, email = `${name}@example.com`) => ({ name, email, password: 'correct horse' })
const outcomeOf = (call) =>
  call.then(
    () => 'ok',
    (error) => (error.statusCode < 500 ? 'refused' : `failed: ${error.message}`),
  )

async function open(database, options) {
  const codes = []
  const auth = betterAuth({
    baseURL: 'http://127.0.0.1:3000',
    secret: 'a secret of at least thirty-two characters',
    logger: { disabled: true },
    database,
    emailAndPassword: { enabled: true, password: plainPassword },
    plugins: [emailOTP({ sendVerificationOTP: async ({ otp }) => void codes.push(otp) })],
    ...options,
  })
  if (database instanceof DatabaseSync) await (await getMigrations(auth.options)).runMigrations()
  return { api: auth.api, adapter: (await auth.$context).adapter, codes }
}

function compare(name, flow, optionsOf = () => ({})) {
  test(name, async () => {
    const expected = await flow(await open(new DatabaseSync(':memory:'), optionsOf()))
    expect(await flow(await open(onSkein(), optionsOf()))).toEqual(expected)
  })
}

compare('update and delete change every match', async ({ adapter }) => {
  const rows = { model: 'verification', where: [{ field: 'identifier', value: 'code' }] }
  for (const identifier of ['code', 'code', 'other'])
    await adapter.create({ model: 'verification', data: { identifier, value: '0', expiresAt: new Date() } })
  await adapter.update({ ...rows, update: { value: '1' } })
  const values = (await adapter.findMany({ model: 'verification' })).map(({ value }) => value).toSorted()
  await adapter.delete(rows)
  return [values, await adapter.count({ model: 'verification' })]
})

compare('a resent code is void after too many wrong ones', async ({ api, codes }) => {
  const outcomes = []
  for (let user = 0; user < 8; user++) {
    const body = { email: (await api.signUpEmail({ body: person(`user${user}`) })).user.email, type: 'sign-in' }
    for (let sent = 0; sent < 2; sent++) await api.sendVerificationOTP({ body })
    for (const otp of ['a', 'b', 'c', 'd', 'e', codes.at(-1)])
      outcomes.push(await outcomeOf(api.checkVerificationOTP({ body: { ...body, otp } })))
  }
  return outcomes
})

compare('simultaneous requests for a code succeed', async ({ api }) => {
  const body = { email: 'ann@example.com', type: 'sign-in' }
  return Promise.all(Array.from({ length: 4 }, () => outcomeOf(api.sendVerificationOTP({ body }))))
})

async function signUpAtOnce({ api, adapter }) {
  const bodies = ['ann', 'bob', 'eve'].flatMap((name) => [person(name), person(`${name}2`, `${name}@example.com`)])
  const outcomes = await Promise.all(bodies.map((body) => outcomeOf(api.signUpEmail({ body }))))
  const users = new Set((await adapter.findMany({ model: 'user' })).map(({ id }) => id))
  const sessions = await adapter.findMany({ model: 'session' })
  return [outcomes.toSorted((a, b) => a.localeCompare(b)), users.size, sessions.map(({ userId }) => users.has(userId))]
}

compare('simultaneous sign-ups leave one session for each user', signUpAtOnce)
compare('also with serial ids', signUpAtOnce, () => ({ advanced: { database: { generateId: 'serial' } } }))

test('a second storage for sessions is refused', async () => {
  const secondaryStorage = { get: async () => null, set: async () => undefined, delete: async () => undefined }
  await expect(open(onSkein(), { secondaryStorage })).rejects.toThrow(/secondaryStorage/)
  await open(onSkein(), { secondaryStorage, session: { storeSessionInDatabase: true } })
})
