/** Finds problems of the disk under a directory: too little space, or a network file system. */
import type { StatsFs } from 'node:fs'
import { networkFileSystem } from '../../../platform/world/node/index.ts'
import type { DiskSpace } from '../../../platform/world/index.ts'
import { gibibytes, percent, type Finding } from '../../health/index.ts'

const DISK_LOW = 0.1

export function examineSpace(directory: string, { freeBytes, sizeBytes }: DiskSpace): readonly Finding[] {
  const free = sizeBytes === 0 ? 1 : freeBytes / sizeBytes
  if (free >= DISK_LOW) return []
  return [
    {
      code: 'disk-nearly-full',
      severity: free < DISK_LOW / 5 ? 'error' : 'warning',
      what: `The disk of ${directory} is nearly full: ${percent(free)} is free.`,
      evidence: [`${gibibytes(freeBytes)} of ${gibibytes(sizeBytes)} are free`],
      fix: 'Free space on it, or make it larger.',
    },
  ]
}

export function examineFileSystem(directory: string, { type }: Pick<StatsFs, 'type'>): readonly Finding[] {
  const name = networkFileSystem(type)
  if (name === undefined) return []
  return [
    {
      code: 'network-file-system',
      severity: 'error',
      what: `${directory} is on a network file system, where the database can be damaged, and two servers can use it at once.`,
      evidence: [`the file system is ${name}`],
      fix: 'Stop the server, move its directory to a local disk, and start it there.',
    },
  ]
}
