/** The entry point `skein/proof`: verifies a notary's signed checkpoints and Merkle proofs, also in a browser. */
export * from './ops/proof/index.ts'
