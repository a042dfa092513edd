/**
 * `skein server --rejoin`: frees the data directory of a removed member, so that a new member can start in its slot.
 *
 * The member's files move to `removed-ID` within the directory, which may be a mount point. They are deleted only if
 * they hold no replica and no blob. Files that the server did not write stay where they are.
 */
import { mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { openHostedReplicas, readIdentity, type HostedReplicas, type Identity } from '../../cluster/member/index.ts'
import { completed } from '../../ops/node/supervisor/index.ts'
import type { DirectoryLock, World } from '../../platform/world/index.ts'

const IDENTITY = 'identity.json'
const BLOBS = 'files'
/** A member's files besides its identity. The cluster key and the server's log serve the next member too. */
const MEMBER_FILES = /^(?:log|engine|files|metadata|metadata-delta|lineage|copies\.json|past\.[\w.-]+)$/

/** What became of a removed member's files. Undefined if the directory does not belong to a removed `name`. */
export type SetAside = { readonly keptIn: string | undefined } | undefined

export async function setRemovedMemberAside(world: World, directory: string, name: string): Promise<SetAside> {
  const { disk } = world
  const lock = await completed<DirectoryLock>((done) => disk.lock(directory, done))
  try {
    const identity = await completed<Identity | undefined>((done) => readIdentity(world, directory, done))
    if (identity?.removed !== true || identity.name !== name) return undefined
    const aside = join(directory, `removed-${identity.member.toString(16)}`)
    const sync = async (): Promise<void> => {
      for (const path of [aside, directory]) await completed<void>((done) => disk.syncDirectory(path, done))
    }
    mkdirSync(aside, { recursive: true, mode: 0o700 })
    for (const file of readdirSync(directory))
      if (MEMBER_FILES.test(file)) renameSync(join(directory, file), join(aside, file))
    // The identity moves last: until then a start after a crash resumes here, and no new member finds old data.
    await sync()
    renameSync(join(directory, IDENTITY), join(aside, IDENTITY))
    await sync()
    if (await mayHoldData(world, aside, identity)) return { keptIn: aside }
    rmSync(aside, { recursive: true })
    return { keptIn: undefined }
  } finally {
    lock.release()
  }
}

async function mayHoldData(world: World, directory: string, { isData }: Identity): Promise<boolean> {
  // A home server has a replica of `default`.
  if (isData !== true) return true
  const names = readdirSync(directory)
  if (names.some((name) => name !== IDENTITY && !MEMBER_FILES.test(name))) return true
  const hosted = await completed<HostedReplicas>((done) => openHostedReplicas(world, directory, done)).catch(() => {})
  if (hosted === undefined || hosted.list.length > 0) return true
  if (!names.includes(BLOBS)) return false
  return readdirSync(join(directory, BLOBS), { recursive: true, withFileTypes: true }).some(
    (entry) => !entry.isDirectory(),
  )
}
