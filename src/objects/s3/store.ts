/**
 * The space for files, as this room uses it: what guards the space for a user also answers with problems of S3's API.
 */
import type { SpaceStore } from '../metadata/index.ts'
import type { Problem } from './problem.ts'

export type Store = SpaceStore<Problem>
