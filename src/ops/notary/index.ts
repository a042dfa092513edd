/**
 * The notary, a transparency log: watches a space as a client and signs a Merkle tree of its changes. It should be run
 * by a party other than the cluster's operators. Start with `follow.ts`.
 *
 * Guarantees: (1) two notaries that started at the same revision have equal roots at equal tree sizes; (2) a notary
 * never signs two roots for one size, even across crashes; (3) if the observed history diverges from the signed one,
 * the tree is closed with a reason; (4) it stores 60 bytes per change, and no keys or values.
 * Never: starts a new tree under an old name; writes to the cluster.
 * Source: RFC 6962, section 3, for what a log may sign.
 */
export { audit, type Audit } from './audit.ts'
export { follow } from './follow.ts'
export { oldestRevision } from './revisions.ts'
export type { Journal, Signer, TreeMetadata } from './tree-store.ts'
export { beginTree, openJournal, readTreeMetadata } from './tree-store.ts'
export { promisify } from './promisify.ts'
