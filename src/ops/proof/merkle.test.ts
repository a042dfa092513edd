/**
 * The tree against the published vectors of RFC 6962. Source: leaves, subtrees and roots of `testonly/constants.go` in
 * github.com/transparency-dev/merkle, which come from Certificate Transparency's own tests.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromHex, toHex, utf8 } from '../../platform/base/index.ts'
import {
  consistencyPath,
  inclusionPath,
  leafHash,
  nodeHash,
  rootByInclusion,
  rootOf,
  rootsByConsistency,
} from './merkle.ts'
import { BLOCK_LEAVES, createTree } from './tree.ts'

const LEAVES = ['', '00', '10', '2021', '3031', '40414243', '5051525354555657', '606162636465666768696a6b6c6d6e6f']
const ROOTS = [
  'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855',
  '6e340b9cffb37a989ca544e6bb780a2c78901d3fb33738768511a30617afa01d',
  'fac54203e7cc696cf0dfcb42c92a1d9dbaf70ad9e621f4bd8d98662f00e3c125',
  'aeb6bcfe274b70a14fb067a5e5578264db0fa9b51af5e0ba159158f329e06e77',
  'd37ee418976dd95753c1c73862b9398fa2a2cf9b4ff0fdfe8b30cd95209614b7',
  '4e3bbb1f7b478dcfe71fb631631519a3bca12c9aefca1612bfce4c13a86264d4',
  '76e67dadbcdf1e10e1b74ddc608abd2f98dfb16fbce75277b5232a127f2087ef',
  'ddb89be403809e325750d3d263cd78929c2942b7942a34b77e122c9594a74c8c',
  '5dc9da79a70659a9ad559cb701ded9a2ab9d823aad2f4960cfe370eff4604328',
]
/** Subtree hashes, named by their leaf ranges. */
const PARTS = {
  '0-1': '6e340b9cffb37a989ca544e6bb780a2c78901d3fb33738768511a30617afa01d',
  '1-2': '96a296d224f285c67bee93c30f8a309157f0daa35dc5b87e410b78630a09cfc7',
  '2-3': '0298d122906dcfc10892cb53a73992fc5b9f493ea4c9badb27b791b4127a7fe7',
  '3-4': '07506a85fd9dd2f120eb694f86011e5bb4662e5c415a62917033d4a9624487e7',
  '4-5': 'bc1a0643b12e4d2d7c77918f44e0f4f79a838b6cf9ec5b5c283e1f4d88599e6b',
  '5-6': '4271a26be0d8a84f0bd54c8c302e7cb3a3b5d1fa6780a40bcce2873477dab658',
  '0-4': 'd37ee418976dd95753c1c73862b9398fa2a2cf9b4ff0fdfe8b30cd95209614b7',
  '2-4': '5f083f0a1a33ca076a95279832580db3e0ef4584bdff1f54c8a360f50de3031e',
  '4-6': '0ebc5d3437fbe2db158b9f126a1d118e308181031d0a949f8dededebc558ef6a',
  '4-8': '6b47aaf29ee3c2af9af889bc1fb9254dabd31177f16232dd6aab035ca39bf6e4',
  '6-8': 'ca854ea128ed050b41b35ffc1b87b8eb2bde461e9e3b5596ece6b9d5975a0ae0',
}
const hashes = LEAVES.map((data) => leafHash(fromHex(data) as Uint8Array))

/** Computes each subtree from its leaves alone. */
const subtreesOf =
  (leaves: readonly Uint8Array[]) =>
  (level: number, index: number): Uint8Array => {
    if (level === 0) return leaves[index] as Uint8Array
    const tree = createTree()
    for (const leaf of leaves.slice(index * 2 ** level, (index + 1) * 2 ** level)) tree.add(leaf)
    return tree.root()
  }
const subtrees = subtreesOf(hashes)

test('roots are the published ones', () => {
  const tree = createTree()
  assert.equal(toHex(tree.root()), ROOTS[0])
  hashes.forEach((leaf, i) => {
    tree.add(leaf)
    assert.equal(toHex(tree.root()), ROOTS[i + 1])
    assert.equal(toHex(rootOf(i + 1, subtrees)), ROOTS[i + 1])
  })
})

test('paths consist of the published subtrees, in the order of the RFC', () => {
  const parts = (...names: (keyof typeof PARTS)[]): string[] => names.map((name) => PARTS[name])
  assert.deepEqual(inclusionPath(0, 1, subtrees).map(toHex), [])
  assert.deepEqual(inclusionPath(0, 8, subtrees).map(toHex), parts('1-2', '2-4', '4-8'))
  assert.deepEqual(inclusionPath(5, 8, subtrees).map(toHex), parts('4-5', '6-8', '0-4'))
  assert.deepEqual(inclusionPath(2, 3, subtrees).map(toHex), [ROOTS[2]])
  assert.deepEqual(consistencyPath(1, 1, subtrees).map(toHex), [])
  assert.deepEqual(consistencyPath(6, 8, subtrees).map(toHex), parts('4-6', '6-8', '0-4'))
  assert.deepEqual(consistencyPath(4, 8, subtrees).map(toHex), parts('4-8'))
  assert.deepEqual(consistencyPath(3, 4, subtrees).map(toHex), parts('2-3', '3-4').concat(ROOTS[2] as string))
})

test('every proof verifies, and fails for another leaf, index or size', () => {
  const tree = createTree()
  const leaves: Uint8Array[] = []
  const leafAt = (index: number): Uint8Array => leaves[index] as Uint8Array
  const roots = [tree.root()]
  const add = (): void => {
    leaves.push(leafHash(utf8(`leaf ${leaves.length}`)))
    tree.add(leaves.at(-1) as Uint8Array)
    roots.push(tree.root())
  }
  const check = (): void => {
    const { size } = tree
    const now = toHex(roots[size] as Uint8Array)
    for (const index of new Set([0, size >> 1, size - 2, size - 1].filter((one) => one >= 0))) {
      const path = tree.inclusionPath(index, size, leafAt)
      const to = (leaf: Uint8Array, at: number, of: number, by = path): string | undefined => {
        const root = rootByInclusion(leaf, at, of, by)
        return root && toHex(root)
      }
      assert.equal(to(leafAt(index), index, size), now)
      assert.notEqual(to(leafHash(utf8('another')), index, size), now)
      if (size > 1) assert.notEqual(to(leafAt(index), (index + 1) % size, size), now)
      assert.equal(to(leafAt(index), index, size, [...path, leafAt(0)]), undefined)
      if (path.length > 0) assert.equal(to(leafAt(index), index, size, path.slice(1)), undefined)
    }
    for (const old of new Set([1, size >> 1, size - 1, size].filter((one) => one > 0))) {
      const path = tree.consistencyPath(old, size, leafAt)
      const known = roots[old] as Uint8Array
      const found = rootsByConsistency(known, old, size, path)
      assert.deepEqual(found?.map(toHex), [toHex(known), now])
      assert.equal(rootsByConsistency(known, old, size, [...path, known]), undefined)
      if (old === size) continue
      const wrong = rootsByConsistency(leafHash(utf8('another')), old, size, path)?.map(toHex)
      assert.notDeepEqual(wrong, [toHex(leafHash(utf8('another'))), now])
    }
  }
  for (let i = 0; i < 70; i++) {
    add()
    check()
  }
  while (tree.size < 2 * BLOCK_LEAVES + 3) {
    add()
    if (tree.size % BLOCK_LEAVES <= 2 || tree.size % BLOCK_LEAVES === BLOCK_LEAVES - 1) check()
  }
})

test('paths are right beyond 2^32 leaves', () => {
  // All subtrees of a level are equal if all leaves are, so such a tree can be computed.
  const levels = [leafHash(utf8('same'))]
  const alike = (level: number): Uint8Array => {
    while (levels.length <= level) levels.push(nodeHash(levels.at(-1) as Uint8Array, levels.at(-1) as Uint8Array))
    return levels[level] as Uint8Array
  }
  const size = 2 ** 40 + 2 ** 33 + 5
  const root = rootOf(size, alike)
  for (const index of [0, 2 ** 32 + 1, 2 ** 40 - 1, 2 ** 40, size - 1]) {
    const path = inclusionPath(index, size, alike)
    assert.deepEqual(rootByInclusion(alike(0), index, size, path), root)
  }
  const old = 2 ** 39 + 7
  assert.deepEqual(rootsByConsistency(rootOf(old, alike), old, size, consistencyPath(old, size, alike)), [
    rootOf(old, alike),
    root,
  ])
})
