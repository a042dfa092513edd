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
