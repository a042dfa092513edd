/** Tests the verification of signed notes, checkpoints and proofs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toHex } from '../../platform/base/index.ts'
import { type Change, hashOfChange, inclusionText, verifyExtension, verifyProof } from './index.ts'
import { readKey, readNote } from './signed-note.ts'
import { pair, treeOf as signTree } from './proof.testkit.ts'

const notary = pair('notary.example/orders/1-ab')
const changes: readonly Change[] = [
  { key: 'role/ann', value: 'admin', revision: 2 },
  { key: 'role/bob', value: 'reader', revision: 3 },
  { key: 'role/ann', revision: 4 },
  { key: 'role/eve', value: '', revision: 5 },
  { key: 'role/joe', value: 'writer', revision: 5 },
]
const treeOf = (list: readonly Change[], by = notary) => signTree(list, by)
const bob = changes[1] as Change
const refused = { code: 'proof-invalid' }

test('the leaf encoding is stable', () => {
  assert.deepEqual(
    changes.slice(0, 3).map((change) => toHex(hashOfChange(change))),
    [
      'b39ee88f6382e035f787819865c33b6ae9d7f760a81a54e86bc7a6156e6c559a',
      '59816c1870b644546afe46dc07d183e160e586ed7cad7ea069fb03cff1e0de8e',
      'f8a84bdc5d8e570575f9de3b833ddc00bc38a3e22d5ac1956808bf019d3ca46c',
    ],
  )
  assert.throws(() => hashOfChange({ key: 'a', revision: 0 }), { code: 'invalid-request' })
})

test('the published example of a signed note is read, and no other text under its signature', async () => {
  // Source: c2sp.org/signed-note, section "Verifier keys".
  const key = readKey('example.com/foo+530d903a+AekyeRrm56hApGFkyQR4ZCbV54Id2LKaANYcrnKv3U2k')
  const note =
    'This is an example message.\n\n\u2014 example.com/foo Uw2QOkn8srV1yJGh2VYRlL1Tnagv1YEq6TfXppzi2ONncAlTgK7Ztg1ERYNZXsYjOBH3mFXmRKuwHjG1Yu72IneyaQM=\n'
  assert.equal((await readNote(note, [key])).text, 'This is an example message.\n')
  await assert.rejects(readNote(note.replace('example message', 'other message'), [key]), refused)
  await assert.rejects(readNote(note, [notary.key]), refused)
})

test('each change is proved, and nothing else is', async () => {
  const { prove } = treeOf(changes)
  for (const [i, change] of changes.entries()) {
    const proof = prove(i)
    assert.equal((await verifyProof(proof, change, [pair('other').text, notary.text])).size, changes.length)
    for (const other of [
      { ...change, value: 'root' },
      { ...change, revision: 9 },
      { ...change, key: 'role/eva' },
    ])
      await assert.rejects(verifyProof(proof, other, [notary.text]), refused)
    await assert.rejects(verifyProof(proof, change, [pair(notary.key.name).text]), refused)
    await assert.rejects(verifyProof(proof, change, []), refused)
  }
  // Others may add data and signatures.
  const proof = `${prove(1).replace('\n', '\nextra AAAA\n')}\u2014 witness.example AAAAAAAA\n`
  await verifyProof(proof, bob, [notary.text])
})

test('a proof with any changed or missing character is rejected', async () => {
  const proof = treeOf(changes).prove(1)
  for (let at = 0; at < proof.length; at++) {
    const character = proof[at] === 'A' ? 'B' : 'A'
    for (const wrong of [`${proof.slice(0, at)}${character}${proof.slice(at + 1)}`, proof.slice(0, at)])
      await assert.rejects(verifyProof(wrong, bob, [notary.text]), refused, `${at}`)
  }
  await assert.rejects(verifyProof(`${proof}${'x'.repeat(200_000)}`, bob, [notary.text]), refused)
})

test('a tree of one change has a proof without hashes, and an empty one proves nothing', async () => {
  await verifyProof(treeOf(changes.slice(0, 1)).prove(0), changes[0] as Change, [notary.text])
  const { checkpoint } = treeOf([])
  const empty = inclusionText({ number: 0, path: [], checkpoint })
  await assert.rejects(verifyProof(empty, changes[0] as Change, [notary.text]), refused)
})

test('an extended tree verifies and a rewritten one does not, even if the notary signed both', async () => {
  const now = treeOf(changes)
  const rewritten = treeOf(changes.with(1, { ...bob, value: 'admin' }))
  for (let old = 0; old <= changes.length; old++) {
    const { checkpoint } = treeOf(changes.slice(0, old))
    assert.equal((await verifyExtension(now.extend(old), checkpoint, [notary.text])).size, changes.length)
    if (old < 2) continue
    await assert.rejects(verifyExtension(rewritten.extend(old), checkpoint, [notary.text]), refused)
    // A consistency proof from another old root does not verify against the saved one.
    await assert.rejects(verifyExtension(now.extend(old - 1), checkpoint, [notary.text]), refused)
  }
  const shorter = treeOf(changes.slice(0, 3))
  await assert.rejects(verifyExtension(shorter.extend(3), now.checkpoint, [notary.text]), refused)
  const other = pair('notary.example/orders/1-cd')
  const keys = [notary.text, other.text]
  await assert.rejects(verifyExtension(treeOf(changes, other).extend(5), now.checkpoint, keys), refused)
})

test('malformed keys and other key types are rejected', () => {
  assert.deepEqual(readKey(notary.text), notary.key)
  const [name, id, key] = notary.text.split('+')
  for (const wrong of ['', 'key', `${name}+00000000+${key}`, `other+${id}+${key}`, `${name}+${id}+AAAA`])
    assert.throws(() => readKey(wrong), refused)
})
