/** The object stores under test. */
import type { S3Target } from './s3.ts'

export type ObjectStore = S3Target & {
  readonly name: string
  /** The total CPU time of all servers so far. */
  readonly cpuMs: () => number
}

export const SERVERS = 4
export const REPLICAS = 3
