import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { test } from 'node:test'
import { jwtVerify, SignJWT } from 'jose'
import { clusterId, ok, utf8 } from '../../../platform/base/index.ts'
import { openNodeWorld } from '../../../platform/world/node/index.ts'
import { createJwtTokens, openJwtSigner } from './jwt.ts'
import type { Tokens } from './tokens.ts'

const ISSUER = { identity: () => undefined, isBinding: () => true }
const SECRET = utf8('a secret of the operator')
const own: Tokens = { issue: () => ok('own'), holderOf: () => undefined }

function rig(generation?: bigint) {
  const world = openNodeWorld({ onFail: assert.ifError })
  const signer = openJwtSigner(world, { signMethod: 'HS256', privateKey: SECRET })
  assert.ok(signer.ok)
  const it = { nowMs: 1_000_000_500 }
  const clock = { wallMs: () => it.nowMs, readings: () => [it.nowMs] }
  const tokens = createJwtTokens(
    clock,
    signer.value,
    generation === undefined ? undefined : clusterId(generation),
    own,
    ISSUER,
  )
  return Object.assign(it, { tokens })
}

/** Builds a token as an external issuer with the key would. */
function tokenOf(claims: object, header: object = { alg: 'HS256' }): string {
  const [head, body] = [header, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
  return `${head}.${body}.${createHmac('sha256', SECRET).update(`${head}.${body}`).digest('base64url')}`
}

test('external tokens are accepted only within their validity and without unknown critical headers', () => {
  const it = rig()
  const ann = { username: 'ann', revision: 7 }
  const taken = (claims: object, header?: object): boolean =>
    it.tokens.holderOf(tokenOf(claims, header))?.name === 'ann'
  assert.deepEqual(it.tokens.holderOf(tokenOf(ann)), { name: 'ann', passwordRevision: undefined, revision: 7 })
  assert.ok(taken({ ...ann, exp: 1_000_001, iat: 1_000_000, nbf: 999_999, aud: 'whoever' }))
  assert.ok(!taken({ ...ann, exp: 1_000_000 }))
  assert.ok(!taken({ ...ann, nbf: 1_000_001 }))
  assert.ok(!taken({ ...ann, exp: 'never' }))
  assert.ok(!taken({ username: 'ann' }))
  assert.ok(!taken(ann, { alg: 'HS384' }))
  assert.ok(!taken(ann, { alg: 'HS256', crit: ['x'] }))
  for (const garbage of ['.', 'a.b', '..', 'a.b.c.d', `${tokenOf(ann)}x`, `${tokenOf(ann)}.`, 'é.é.é'])
    assert.equal(it.tokens.holderOf(garbage), undefined, garbage)

  const later = tokenOf({ ...ann, exp: 1_000_002, nbf: 1_000_001 })
  assert.equal(it.tokens.holderOf(later), undefined)
  it.nowMs += 1_000
  assert.equal(it.tokens.holderOf(later)?.name, 'ann')
  it.nowMs += 1_000
  assert.equal(it.tokens.holderOf(later), undefined)
})

test('a token is valid for one space only', () => {
  const [home, orders, carts] = [rig(), rig(5n), rig(6n)]
  const holder = { name: 'ann', passwordRevision: 1, revision: 3 }
  for (const from of [home, orders, carts]) {
    const issued = from.tokens.issue(holder)
    assert.ok(issued.ok)
    for (const to of [home, orders, carts])
      assert.equal(to.tokens.holderOf(issued.value)?.name, to === from ? 'ann' : undefined)
  }
})

test('unsuitable keys are rejected with the reason', () => {
  const world = openNodeWorld({ onFail: assert.ifError })
  const why = (signMethod: string, privateKey?: Uint8Array): string => {
    const opened = openJwtSigner(world, { signMethod, ...(privateKey && { privateKey }) })
    return opened.ok ? 'ok' : opened.error.message
  }
  assert.equal(why('HS512', SECRET), 'ok')
  assert.match(why('none'), /unknown signature method "none"/)
  assert.match(why('RS256'), /signatures need a private or public key/)
  assert.match(why('RS256', SECRET), /the private key cannot be read/)
})

test('jose verifies Skein’s tokens, and Skein accepts those of jose', async () => {
  const { tokens, nowMs } = rig()
  const ann = { name: 'änn', passwordRevision: undefined, revision: 7 }
  const issued = tokens.issue({ ...ann, passwordRevision: 3 })
  assert.ok(issued.ok)
  const { payload } = await jwtVerify(issued.value, SECRET, { algorithms: ['HS256'], currentDate: new Date(nowMs) })
  assert.deepEqual([payload['username'], payload['revision']], [ann.name, ann.revision])
  const signed = (alg: string) =>
    new SignJWT({ username: ann.name, revision: 7 })
      .setProtectedHeader({ alg })
      .setExpirationTime(1_000_060)
      .sign(SECRET)
  assert.deepEqual(tokens.holderOf(await signed('HS256')), ann)
  assert.equal(tokens.holderOf(await signed('HS512')), undefined)
})

test('while two voters’ clocks disagree, a token lasts its lifetime by the clock that issued it', () => {
  const signer = openJwtSigner(openNodeWorld({ onFail: assert.ifError }), { signMethod: 'HS256', privateKey: SECRET })
  assert.ok(signer.ok)
  let nowMs = 1_000_000_000
  const readings = (): readonly number[] => [nowMs - 3_600_000, nowMs]
  const servers = [0, 1].map((at) =>
    createJwtTokens({ wallMs: () => readings()[at] ?? 0, readings }, signer.value, undefined, own, ISSUER),
  )
  const issued = servers.map((server) => server.issue({ name: 'ann', passwordRevision: 1, revision: 1 }))
  const holders = () => issued.flatMap((token) => servers.map((one) => token.ok && one.holderOf(token.value)?.name))
  assert.deepEqual(new Set(holders()), new Set(['ann']))
  nowMs += 301_000
  assert.deepEqual(new Set(holders()), new Set([undefined]))
})
