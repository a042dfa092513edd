/** An object store under test, Skein or Swift: four local servers with three replicas per object. */
import type { S3Target } from './s3.ts'

export type Side = S3Target & {
  readonly name: string
  /** The total CPU time of all servers so far. */
  readonly cpuMs: () => number
  /** The directories in which each server keeps objects of more than 64 KiB. */
  readonly contentOf: readonly string[]
  /** Everything that the servers store is below this directory. */
  readonly directory: string
  /** Creates object metadata in bulk without uploads. Omitted if the system cannot do that. */
  readonly fill?: (names: number, nameOf: (i: number) => string) => Promise<void>
  /** Destroys the last server and its disk. The system then restores three replicas with no further action. */
  readonly lose: () => Promise<void>
  readonly stop: () => Promise<void>
}

export const SERVERS = 4
export const COPIES = 3
