// What applications do with better-auth. `better-auth.long.test.ts` runs this under vitest.
import { betterAuth } from 'better-auth'
import { admin, magicLink, organization, twoFactor, username } from 'better-auth/plugins'
import { Skein } from 'skein'
import { skeinAdapter } from 'skein/better-auth'
import { afterAll, afterEach, expect, test } from 'vitest'

const { DATA_DIRECTORY, STORE_ADDRESS } = process.env
const skein = Skein.open({ dataDirectory: DATA_DIRECTORY, listen: STORE_ADDRESS })
const { client } = skein
const BASE_URL = 'http://127.0.0.1:3000'
const password = 'correct horse battery'
const scans = []
const tokens = new Map()
const mailing = (kind) => async (message) => void tokens.set(kind, message.token)
const banned = client.with({ prefix: 'banned/' }).index(['email'])

const auth = betterAuth({
  baseURL: BASE_URL,
  secret: 'a secret of at least thirty-two characters',
  database: skeinAdapter(client, { onScan: (table, fields) => scans.push(`${table} by ${fields.join()}`) }),
  emailAndPassword: { enabled: true, sendResetPassword: mailing('reset'), revokeSessionsOnPasswordReset: true },
  emailVerification: { sendOnSignUp: true, sendVerificationEmail: mailing('verify') },
  user: { deleteUser: { enabled: true } },
  rateLimit: { enabled: true, storage: 'database' },
  databaseHooks: { user: { create: { before: async ({ email }) => (await banned.where({ email }).count()) === 0 } } },
  plugins: [admin(), magicLink({ sendMagicLink: mailing('magic') }), organization(), twoFactor(), username()],
})
const { api } = auth

afterEach(() => expect(scans.splice(0)).toEqual([]))
afterAll(() => skein.stop())

const rowsOf = async (table) =>
  (
    await client
      .with({ prefix: `auth/${table}/` })
      .scan()
      .all()
  ).map(({ value }) => value)

function headersOf(response) {
  const cookies = response.headers.getSetCookie().map((cookie) => cookie.split(';')[0])
  return new Headers({ cookie: cookies.join('; ') })
}

async function signUp(name) {
  const body = { name, username: name, email: `${name}@example.com`, password }
  const created = await api.signUpEmail({ body, returnHeaders: true })
  return { ...created.response.user, headers: headersOf(created) }
}

test('sign-up, verification, log-in, sessions and log-out', async () => {
  const { email, headers } = await signUp('ann')
  await api.verifyEmail({ query: { token: tokens.get('verify') } })
  await api.signInEmail({ body: { email: 'ANN@example.com', password } })
  await api.signInUsername({ body: { username: 'ann', password } })
  await expect(api.signInEmail({ body: { email, password: 'wrong password' } })).rejects.toThrow()
  await api.updateUser({ headers, body: { name: 'Ann' } })
  expect((await api.getSession({ headers })).user).toMatchObject({ name: 'Ann', emailVerified: true })
  expect(await api.listSessions({ headers })).toHaveLength(3)
  expect(await api.listUserAccounts({ headers })).toHaveLength(1)
  await api.revokeOtherSessions({ headers })
  await api.signOut({ headers })
  expect(await rowsOf('session')).toEqual([])
})

test('a link or a reset token works once, also in a race', async () => {
  const { email, headers } = await signUp('bob')
  const twice = async (call) =>
    (await Promise.allSettled([call(), call()])).filter(({ status }) => status === 'fulfilled')
  await api.requestPasswordReset({ body: { email } })
  const body = { token: tokens.get('reset'), newPassword: 'another long password' }
  expect(await twice(() => api.resetPassword({ body }))).toHaveLength(1)
  expect(await api.getSession({ headers })).toBeNull()
  await api.signInMagicLink({ body: { email }, headers: new Headers() })
  const query = { token: tokens.get('magic') }
  expect(await twice(() => api.magicLinkVerify({ query, headers: new Headers() }))).toHaveLength(1)
})

test('ten sign-ups for one address make one user', async () => {
  const outcomes = await Promise.allSettled(Array.from({ length: 10 }, () => signUp('cyd')))
  expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
  const { adapter } = await auth.$context
  const twin = { model: 'user', data: { name: 'Twin', email: 'cyd@example.com' } }
  await expect(adapter.create(twin)).rejects.toMatchObject({ code: 'unique-violation' })
})

test('the loser of two sign-ups gets no cookie', async () => {
  const body = { name: 'Gus', email: 'gus@example.com', password }
  const responses = await Promise.all([1, 2].map(() => api.signUpEmail({ body, asResponse: true })))
  const outcomes = responses.map(({ status, headers }) => `${status} with ${headers.getSetCookie().length}`)
  expect(outcomes.toSorted((a, b) => a.localeCompare(b))).toEqual(['200 with 1', '422 with 0'])
})

test('two callbacks at once link a social account once', async () => {
  const { internalAdapter } = await auth.$context
  const { id: userId } = await signUp('hal')
  const key = { providerId: 'github', accountId: '7' }
  await Promise.allSettled([1, 2].map(() => internalAdapter.linkAccount({ ...key, userId })))
  expect((await internalAdapter.findAccountByKey(key)).userId).toBe(userId)
})

test('a social account is found by its provider’s id', async () => {
  const { internalAdapter } = await auth.$context
  const key = { providerId: 'github', accountId: '42' }
  const { user } = await internalAdapter.createOAuthUser({ name: 'Dee', email: 'dee@example.com' }, key)
  expect((await internalAdapter.findAccountByKey(key)).userId).toBe(user.id)
})

test('organizations, and a deletion that cascades', async () => {
  const [eve, fay] = [await signUp('eve'), await signUp('fay')]
  const { id: organizationId } = await api.createOrganization({
    headers: eve.headers,
    body: { name: 'Acme', slug: 'acme' },
  })
  await api.verifyEmail({ query: { token: tokens.get('verify') } })
  const invitation = await api.createInvitation({
    headers: eve.headers,
    body: { organizationId, email: fay.email, role: 'member' },
  })
  expect(await api.listUserInvitations({ headers: fay.headers })).toHaveLength(1)
  await api.acceptInvitation({ headers: fay.headers, body: { invitationId: invitation.id } })
  expect(await api.listOrganizations({ headers: fay.headers })).toHaveLength(1)
  expect((await api.getFullOrganization({ headers: eve.headers, query: { organizationId } })).members).toHaveLength(2)
  await api.enableTwoFactor({ headers: fay.headers, body: { password } })
  expect(await rowsOf('twoFactor')).toHaveLength(1)
  await api.deleteUser({ headers: fay.headers, body: { password } })
  expect([await rowsOf('twoFactor'), (await rowsOf('member')).map(({ userId }) => userId)]).toEqual([[], [eve.id]])
  await api.deleteOrganization({ headers: eve.headers, body: { organizationId } })
  expect([await rowsOf('member'), await rowsOf('invitation')]).toEqual([[], []])
})

test('the rate limiter counts in the store', async () => {
  const attempt = async () => {
    const headers = { 'content-type': 'application/json', 'x-forwarded-for': '192.0.2.1', origin: BASE_URL }
    const body = JSON.stringify({ email: 'nobody@example.com', password })
    return (await auth.handler(new Request(`${BASE_URL}/api/auth/sign-in/email`, { method: 'POST', headers, body })))
      .status
  }
  const statuses = await Promise.all(Array.from({ length: 5 }, attempt))
  expect(statuses.toSorted((a, b) => a - b)).toEqual([401, 401, 401, 429, 429])
})

test('an administrator’s list uses an index, and only a search by substring scans', async () => {
  const { id, headers } = await signUp('root')
  await (await auth.$context).internalAdapter.updateUser(id, { role: 'admin' })
  const newest = await api.listUsers({ headers, query: { limit: 1, sortBy: 'createdAt', sortDirection: 'desc' } })
  expect([newest.users[0].id, newest.total, scans]).toEqual([id, (await rowsOf('user')).length, []])
  expect((await api.listUsers({ headers, query: { searchValue: 'oot@' } })).users).toHaveLength(1)
  expect(scans.splice(0)).toContain('user by email')
})
