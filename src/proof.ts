/** The entry point `skein/proof`: verifies a notary's signed checkpoints and Merkle proofs, also in a browser. */
export {
  type Change,
  type Checkpoint,
  type Notary,
  type NotaryCallOptions,
  type NotaryOptions,
  openNotary,
  verifyExtension,
  verifyProof,
} from './ops/proof/index.ts'

// Internals that earlier releases exported. They stay, but are not in the reference.
export {
  BLOCK_LEAVES,
  checkpointText,
  createTree,
  extensionText,
  HASH_BYTES,
  hashOfChange,
  type HashTree,
  headOf,
  inclusionText,
  keyText,
  type LeafAt,
  noteKey,
  type NoteKey,
  type PathText,
  readCheckpoint,
  readKey,
  signedNote,
} from './ops/proof/index.ts'
