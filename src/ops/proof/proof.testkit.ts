/** Signs trees as a notary does, for tests of those who check them. */
import { generateKeyPairSync, sign } from 'node:crypto'
import { utf8 } from '../../platform/base/index.ts'
import {
  type Change,
  checkpointText,
  createTree,
  extensionText,
  hashOfChange,
  inclusionText,
  keyText,
  noteKey,
  type NoteKey,
  signedNote,
} from './index.ts'

export type Pair = { readonly key: NoteKey; readonly text: string; readonly sign: (text: string) => string }

export const pair = (name: string): Pair => {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519')
  const key = noteKey(name, new Uint8Array(publicKey.export({ type: 'spki', format: 'der' }).subarray(-32)))
  return { key, text: keyText(key), sign: (text: string) => signedNote(text, key, sign(null, utf8(text), privateKey)) }
}

export type Signed = {
  readonly checkpoint: string
  readonly prove: (number: number) => string
  readonly extend: (number: number) => string
}

/** Signs a tree over these changes, and returns its leaves with it. */
export const treeOf = (list: readonly Change[], by: Pair): Signed => {
  const leaves = list.map(hashOfChange)
  const tree = createTree()
  for (const leaf of leaves) tree.add(leaf)
  const checkpoint = by.sign(checkpointText({ origin: by.key.name, size: tree.size, root: tree.root() }))
  const prove = (number: number) =>
    inclusionText({ number, path: tree.inclusionPath(number, tree.size, (at) => leaves[at] as Uint8Array), checkpoint })
  const extend = (number: number) =>
    extensionText({
      number,
      path: tree.consistencyPath(number, tree.size, (at) => leaves[at] as Uint8Array),
      checkpoint,
    })
  return { checkpoint, prove, extend }
}
