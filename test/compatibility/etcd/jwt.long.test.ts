/**
 * Tests logins with JSON Web Tokens. Skein and Debian's etcd have the same keys, and each must accept the tokens of the
 * other.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, test, type TestContext } from 'node:test'
import { jwtOf } from '../../../src/cli/server/auth-token.ts'
import { startCluster } from '../../support/cluster.testkit.ts'
import { missing, startEtcd } from './etcd.testkit.ts'

type Answer = { readonly status: number; readonly said: string; readonly token: string }

const b64 = (text: string): string => Buffer.from(text).toString('base64')

async function post(endpoint: string, path: string, body: object, token = ''): Promise<Answer> {
  const headers = token === '' ? {} : { authorization: token }
  const response = await fetch(`http://${endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body), headers })
  const { error = 'ok', token: given = '' } = (await response.json()) as {
    readonly error?: string
    readonly token?: string
  }
  return { status: response.status === 412 ? 400 : response.status, said: error, token: given }
}

const PUBLIC = { type: 'spki', format: 'pem' } as const
const PRIVATE = { type: 'pkcs8', format: 'pem' } as const

/** Makes a new pair of keys, or a secret. Returns the value for the option `--auth-token` that names the files. */
function keysFor(method: string, directory: string): string {
  const file = (name: string, content: string | Buffer): string => {
    const path = join(directory, `${method}-${name}`)
    writeFileSync(path, content)
    return path
  }
  if (method.startsWith('HS')) return `priv-key=${file('secret', randomBytes(32))}`
  const { publicKey, privateKey } = method.startsWith('ES')
    ? generateKeyPairSync('ec', { namedCurve: method === 'ES256' ? 'P-256' : 'P-384' })
    : generateKeyPairSync('rsa', { modulusLength: 2_048 })
  const [common, own] = [publicKey.export(PUBLIC), privateKey.export(PRIVATE)]
  return `pub-key=${file('public', common)},priv-key=${file('private', own)}`
}

function temporary(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'skein-jwt-'))
  t.after(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}

const SETUP: readonly (readonly [path: string, body: object])[] = [
  ['auth/user/add', { name: 'root', password: 'secret' }],
  ['auth/user/grant', { user: 'root', role: 'root' }],
  ['auth/user/add', { name: 'ann', password: 'pa55' }],
  ['auth/role/add', { name: 'keeper' }],
  ['auth/role/grant', { name: 'keeper', perm: { permType: 'READWRITE', key: b64('a'), range_end: b64('b') } }],
  ['auth/user/grant', { user: 'ann', role: 'keeper' }],
  ['auth/enable', {}],
]

describe('JSON Web Tokens', { skip: missing('etcd') }, () => {
  for (const method of ['RS256', 'PS512', 'ES384', 'HS256'])
    test(`${method}: each takes the other's, until users change, or the token has ended`, async (t) => {
      const option = `jwt,sign-method=${method},ttl=1h,${keysFor(method, temporary(t))}`
      const [skein, etcd] = await Promise.all([
        startCluster(1, { bcryptCost: 4, ...jwtOf(option) }),
        startEtcd(1, ['--bcrypt-cost', '4', '--auth-token', option]),
      ])
      t.after(async () => Promise.all([skein.close(), etcd.close()]))
      const sides = [skein.endpoints[0] as string, etcd.endpoints[0] as string]
      for (const [path, body] of SETUP)
        for (const side of sides) assert.equal((await post(side, path, body)).said, 'ok', `${path} at ${side}`)
      const login = async (name: string, password: string): Promise<readonly string[]> =>
        Promise.all(sides.map(async (side) => (await post(side, 'auth/authenticate', { name, password })).token))
      const [ann, root] = [await login('ann', 'pa55'), await login('root', 'secret')]
      const claims = ann.map(
        (token) =>
          JSON.parse(Buffer.from(token.split('.')[1] ?? '', 'base64url').toString()) as {
            exp?: number
            cluster?: number
          },
      )
      for (const claim of claims) delete claim.exp
      // Skein binds its tokens to the cluster by a claim that etcd ignores.
      delete claims[0]?.cluster
      assert.deepEqual(claims[0], claims[1])

      /** Returns the answer of both servers to the tokens of both, which must all be equal. */
      const said = async (path: string, body: object, tokens: readonly string[]): Promise<string> => {
        const answers = await Promise.all(sides.flatMap((side) => tokens.map((token) => post(side, path, body, token))))
        const all = new Set(answers.map(({ status, said: words }) => `${status} ${words}`))
        assert.equal(all.size, 1, Array.from(all).join(' | '))
        return Array.from(all)[0] as string
      }
      const mine = { key: b64('a1') }
      assert.equal(await said('kv/range', mine, ann), '200 ok')
      assert.match(await said('kv/range', { key: b64('c') }, ann), /^403 .*permission denied/)
      assert.match(await said('auth/user/list', {}, ann), /^403 .*permission denied/)
      assert.equal(await said('auth/user/list', {}, root), '200 ok')
      const forged = ann.map((token) => token.replace(/\.[^.]*$/, `.${Buffer.from('no').toString('base64url')}`))
      assert.match(await said('kv/range', mine, forged), /^401 .*invalid auth token/)
      const unsigned = `${Buffer.from('{"alg":"none"}').toString('base64url')}.${ann[0]?.split('.')[1]}.`
      assert.match(await said('kv/range', mine, [unsigned]), /^401 .*invalid auth token/)

      // A token is valid for one auth revision. Only root-only calls skip that check.
      for (const side of sides) assert.equal((await post(side, 'auth/role/add', { name: 'new' }, root[0])).said, 'ok')
      assert.match(await said('kv/range', mine, ann), /^400 .*revision of auth store is old/)
      assert.match(await said('kv/put', mine, ann), /^400 .*revision of auth store is old/)
      assert.equal(await said('auth/user/list', {}, root), '200 ok')
      assert.equal(await said('kv/put', mine, await login('ann', 'pa55')), '200 ok')
    })

  test('a token expires even if in use, and a server with only the public key only verifies tokens', async (t) => {
    const directory = temporary(t)
    const keys = keysFor('RS256', directory)
    const issuer = await startCluster(1, { bcryptCost: 4, ...jwtOf(`jwt,sign-method=RS256,ttl=8s,${keys}`) })
    const reader = await startCluster(1, {
      bcryptCost: 4,
      ...jwtOf(`jwt,sign-method=RS256,${keys.replace(/,priv-key.*/, '')}`),
    })
    t.after(async () => Promise.all([issuer.close(), reader.close()]))
    const sides = [issuer.endpoints[0] as string, reader.endpoints[0] as string] as const
    for (const [path, body] of SETUP) for (const side of sides) await post(side, path, body)
    const refused = await post(sides[1], 'auth/authenticate', { name: 'ann', password: 'pa55' })
    assert.equal(refused.said, 'auth: token signing attempted with verify-only key')
    const { token } = await post(sides[0], 'auth/authenticate', { name: 'ann', password: 'pa55' })
    for (const side of sides) {
      let last = await post(side, 'kv/range', { key: b64('a') }, token)
      if (side === sides[0]) assert.equal(last.said, 'ok')
      while (last.said === 'ok') {
        await new Promise((resolve) => setTimeout(resolve, 50))
        last = await post(side, 'kv/range', { key: b64('a') }, token)
      }
      assert.equal(last.said, 'etcdserver: invalid auth token')
    }
  })
})
