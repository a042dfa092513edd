/**
 * The cutover of a live migration from etcd. Start with `cutover.ts`.
 *
 * Guarantees: (1) both stores are compared before the cutover. Never: parses arguments.
 */
export { cutOver } from './cutover.ts'
export type { Compared } from './cutover.ts'
export { migrationClustersOf } from './sides.ts'
