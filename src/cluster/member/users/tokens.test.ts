import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clusterId } from '../../../platform/base/index.ts'
import { manualClock } from '../../../platform/world/manual-clock.testkit.ts'
import { createKeyring } from './keyring.ts'
import { createTokens, issueToken, rootToken, rootTokenCheck, TOKEN_TTL_MS } from './tokens.ts'

const TTL_MS = 60_000
const [KEY, OTHER_KEY] = [new Uint8Array(32).fill(7), new Uint8Array(32)]
const UNKNOWN = 0n
const ANN = { name: 'ann', passwordRevision: 3 }

/** One space's tokens at one server. `skewsMs` are the offsets of the clocks that may be right. */
function server({ identity = 11n, generation = 1n, skewsMs = [0], key = KEY } = {}) {
  const time = manualClock()
  const clock = { ...time, readings: () => skewsMs.map((skewMs) => time.wallMs() + skewMs) }
  const known = { identity: identity || undefined }
  const issuer = { identity: () => known.identity }
  const tokens = createTokens(clock, createKeyring({ clusterKey: key }), clusterId(generation), TTL_MS, issuer)
  const issue = (holder = ANN): string => {
    const token = tokens.issue({ ...holder, revision: 9 })
    assert.ok(token.ok)
    return token.value
  }
  return { clock, known, issue, holderOf: (token: string) => tokens.holderOf(token) }
}

test('a token names its own user and password, in its own space only', () => {
  const spaces = [1n, 2n, 2n ** 32n + 1n].map((generation) => server({ generation }))
  const holders = ['a', 'b', 'zoë'].flatMap((name) =>
    [1, 2 ** 31].map((passwordRevision) => ({ name, passwordRevision })),
  )
  for (const issuer of spaces)
    for (const holder of [...holders, ...holders])
      for (const space of spaces)
        assert.deepEqual(space.holderOf(issuer.issue(holder)), space === issuer ? holder : undefined)
  for (const space of spaces)
    assert.deepEqual(space.holderOf(rootToken(space, KEY)), { name: 'root', passwordRevision: undefined })
})

test('a token that is changed, truncated, nameless or signed with another key is rejected', () => {
  const { issue, holderOf } = server()
  const token = issue()
  for (let i = 0; i < token.length; i++) {
    assert.equal(holderOf(token.slice(0, i) + (token[i] === '0' ? '1' : '0') + token.slice(i + 1)), undefined)
    assert.equal(holderOf(token.slice(0, i)), undefined)
  }
  assert.equal(holderOf(issue({ ...ANN, name: '' })), undefined)
  assert.equal(holderOf(server({ key: OTHER_KEY }).issue()), undefined)
})

test('each token expires after its own idle time, and stays expired', () => {
  const { clock, issue, holderOf } = server()
  const [busy = '', idle = '', unused = ''] = ['busy', 'idle', 'unused'].map((name) => issue({ ...ANN, name }))
  const accepted = (afterMs: number, ...tokens: string[]): string[] => {
    clock.advance(afterMs)
    return tokens.flatMap((token) => holderOf(token)?.name ?? [])
  }
  assert.deepEqual(accepted(TTL_MS, busy, idle), ['busy', 'idle'])
  assert.deepEqual(accepted(TTL_MS, busy, unused), ['busy'])
  assert.deepEqual(accepted(1, busy, idle, idle), ['busy'])
  assert.deepEqual(accepted(TTL_MS + 1, busy), [])
})

test('a token must be recent by one of the clocks that may be right', () => {
  const token = server().issue()
  assert.deepEqual(server({ skewsMs: [TTL_MS + 1, -TTL_MS] }).holderOf(token), ANN)
  assert.equal(server({ skewsMs: [TTL_MS + 1, -TTL_MS - 1] }).holderOf(token), undefined)
})

// A restore keeps the cluster key and reuses password revisions, so only the identity tells its tokens from older ones.
test('a token is valid only in the cluster that issued it, or at a server that cannot tell yet', () => {
  const accepted = (token: string) => [11n, 13n, UNKNOWN].map((identity) => server({ identity }).holderOf(token))
  assert.deepEqual(accepted(server().issue()), [ANN, undefined, ANN])
  assert.deepEqual(accepted(server({ identity: UNKNOWN }).issue()), [ANN, ANN, ANN])

  const [token, starting] = [server().issue(), server({ identity: UNKNOWN })]
  assert.deepEqual(starting.holderOf(token), ANN)
  starting.known.identity = 13n
  assert.equal(starting.holderOf(token), undefined)
})

test('a root token that was accepted before still expires, and no other token is accepted', () => {
  const { clock } = server()
  const isRoot = rootTokenCheck(clock, createKeyring({ clusterKey: KEY }))
  const token = rootToken({ clock }, KEY)
  const others = [
    rootToken({ clock }, OTHER_KEY),
    issueToken({ clock }, KEY, 0n, ANN),
    issueToken({ clock }, KEY, 1n, { ...ANN, name: 'root' }),
    '',
  ]
  assert.deepEqual([token, token, ...others].filter(isRoot), [token, token])
  clock.advance(TOKEN_TTL_MS + 1)
  assert.equal(isRoot(token), false)
})

test('a rotation accepts the former key’s tokens, and counts them', () => {
  const { clock } = server()
  const keys = createKeyring({ clusterKey: KEY, acceptClusterKey: OTHER_KEY })
  assert.ok([KEY, OTHER_KEY].map((key) => rootToken({ clock }, key)).every(rootTokenCheck(clock, keys)))
  assert.equal(keys.acceptedUses.token, 1)
})
