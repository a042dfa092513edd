/**
 * `skein restore FILE --space NAME` fills an empty space of a running cluster from a backup of any space. The space gets the newest
 * value of each key, the leases, and the users and roles. Its revisions and history begin anew.
 */
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { isDamage } from '../../backup/index.ts'
import type { Result } from '../../base/index.ts'
import { SkeinError, toHex } from '../../base/index.ts'
import type { Client, SpaceInfo } from '../../client/index.ts'
import { codecs } from '../../client/index.ts'
import type { Newest } from '../../mvcc/index.ts'
import { newestOf } from '../../mvcc/index.ts'
import type { UserOrRole } from '../../replica/index.ts'
import { userOrRoleOf } from '../../replica/index.ts'
import type { BackupSummary } from '../../server/index.ts'
import { readBackup } from '../../server/index.ts'
import type { BackupPair } from '../../wire/index.ts'
import { MAX_SPACE_COPIES } from '../../wire/index.ts'
import type { World } from '../../world/index.ts'
import { count, withDisk } from './backup-file.ts'
import { isOfValues, loadValues } from './backup-values.ts'
import { isOfWide, restoreWide } from './backup-wide.ts'
import { withBackup } from './etcd-source.ts'
import { withClient } from '../client-session.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { commandLine } from '../name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { putMissing } from './missing-keys.ts'
import { missingValuesOf } from './missing-values.ts'
import { asksForLogins, isInUse, markOf } from './restore-mark.ts'
import { hasLogins, restoreUsers } from './restore-users.ts'
import { spaceFilesIn } from './space-files.ts'

export async function restoreSpaces(parsed: Parsed, output: Output, path: string): Promise<number> {
  const misplaced = ['up-data', 'name', 'cluster', 'cluster-token', 'servers', 'port', 'bump-revision'].find(
    (name) => parsed.text(name) !== undefined,
  )
  if (misplaced !== undefined)
    usage(`--${misplaced} is for a new cluster, and cannot be used with --space or --all-spaces`)
  const name = parsed.text('space')
  const isAll = parsed.flag('all-spaces')
  if (isAll && name !== undefined) usage('give either --space or --all-spaces, not both')
  const copies = parsed.number('copies', 1, MAX_SPACE_COPIES)
  const sources = isAll ? spaceFilesIn(path, output) : [{ name: name ?? '', file: path }]
  return withDisk((world) =>
    withClient(parsed, async (client) => {
      let code: number = EXIT.ok
      for (const source of sources) {
        await withBackup(resolve(source.file), async (file) =>
          restoreOne(world, client, { ...source, copies }, file, output),
        ).catch((error: unknown) => {
          if (isAll && (isDamage(error) || !existsSync(source.file))) {
            code = EXIT.refused
            return output.progress(
              `${source.name} was not restored: ${isDamage(error) ? error.message : `${source.file} is missing`}`,
            )
          }
          // An earlier attempt may have restored this one whole, and people use it.
          if (!isAll || !isInUse(error)) throw error
          if (output.json) output.object({ space: source.name, file: source.file, kept: error.message })
          else output.print(`${source.name} stays as it is: ${error.message}`)
        })
      }
      return code
    }),
  )
}

type SpaceBackup = { readonly name: string; readonly file: string; readonly copies: number | undefined }

/** `file` is the backup itself, and `source.file` the name that the person gave. */
async function restoreOne(
  world: World,
  client: Client,
  source: SpaceBackup,
  file: string,
  output: Output,
): Promise<void> {
  const { copies } = source
  const { kind, digest } = await kindOf(world, file)
  const mark = markOf(client, source.name, kind, digest)
  const begin = async (): Promise<boolean> => {
    const goesOn = await mark.begin()
    if (goesOn && !output.json)
      output.print(
        `${source.name} was restored in part: what is there now stays, and what was deleted since then comes back`,
      )
    return goesOn
  }
  if (kind === 'wide') {
    const restore = restoreWide(client, source.name, copies, async () => void (await begin()))
    await readPairs(world, file, async (page) => restore.take(page))
    await mark.end()
    const { keys, strangers } = restore.restored
    if (output.json) output.object({ space: source.name, file: source.file, keys, missingUsers: strangers })
    else output.print(`${source.name} has ${count(keys, 'key')} from ${source.file}`)
    return tellStrangers(strangers, output)
  }
  const isAvailable = kind === 'available'
  await make(client, source.name, {
    ...(copies !== undefined && { copies }),
    ...(isAvailable && { kind: 'available' }),
  })
  if (isAvailable) {
    const missing = (await begin()) ? missingValuesOf(client.space(source.name, { kind: 'available' })) : undefined
    const strangers: string[] = []
    await readPairs(world, file, async (pairs) => {
      strangers.push(...(await loadValues(client, source.name, pairs, missing)))
    })
    await mark.end()
    if (output.json) output.object({ space: source.name, file: source.file, missingUsers: strangers })
    else output.print(`${source.name} has all values from ${source.file}`)
    return tellStrangers(strangers, output)
  }
  const space = source.name === 'default' ? client : client.space(source.name)
  const goesOn = await begin().catch(async (error: unknown) => {
    if (isInUse(error)) await refuseWithoutLogins(world, space, source.name, file)
    throw error
  })
  const { keys, found } = await fill(world, space, file)
  await restoreUsers(space, found, mark, goesOn)
  const users = found.filter(({ type }) => type === 'user').length
  const what = `${count(keys, 'key')}${users === 0 ? '' : ` and ${count(users, 'user')}`}`
  if (output.json) output.object({ space: source.name, file: source.file, keys, users })
  else output.print(`${source.name} has ${what} from ${source.file}`)
}

/** An interrupted command may have restored everything but the logins. Such a space must not pass for a whole one, because all can use it. */
async function refuseWithoutLogins(world: World, space: Client, name: string, file: string): Promise<void> {
  if (await asksForLogins(space)) return
  let isMeant = false
  await each(world, file, async (found) => {
    isMeant ||= hasLogins(found.filter((one) => one.type === 'auth'))
    return Promise.resolve()
  })
  if (isMeant)
    refuse(
      'already-exists',
      `the space ${name} is in use without logins, although it has them in the backup`,
      `Everybody can use it now. Turn them on: ${commandLine(`auth enable --space ${name}`)}`,
    )
}

function tellStrangers(strangers: readonly string[], output: Output): void {
  if (strangers.length > 0 && !output.json)
    output.print(`  These users of the backup do not exist in this cluster: ${strangers.join(', ')}`)
}

type Wanted = { readonly copies?: number; readonly kind?: 'available' }

/** Makes the space unless it exists. If it is of the other kind, the servers refuse the writes that follow. */
async function make(client: Client, name: string, wanted: Wanted): Promise<void> {
  if (name === 'default') return
  await client.spaces.create(name, wanted).catch((error: unknown) => {
    if (!(error instanceof SkeinError) || error.code !== 'space-exists') throw error
  })
}

type Described = { readonly kind: SpaceInfo['kind']; readonly digest: string }

async function kindOf(world: World, file: string): Promise<Described> {
  const read = await new Promise<Result<BackupSummary>>((done) => readBackup(world, file, {}, done))
  if (!read.ok) throw new SkeinError(read.error)
  const kind = isOfWide(read.value) ? 'wide' : isOfValues(read.value) ? 'available' : 'strong'
  return { kind, digest: toHex(read.value.sha256) }
}

type Filled = {
  /** The number of restored keys. */
  readonly keys: number
  /** The users and roles in the file. */
  readonly found: readonly UserOrRole[]
}

/**
 * Writes what the file has into the space. The file is read twice, because the keys come before the leases that they
 * need.
 */
async function fill(world: World, space: Client, file: string): Promise<Filled> {
  const others: UserOrRole[] = []
  await each(world, file, async (found) => {
    for (const one of found) {
      if (one.type === 'lease') await grant(space, one.lease)
      else if (one.type !== 'pair') others.push(one)
    }
  })
  const view = space.with({ codec: codecs.bytes })
  let keys = 0
  await each(world, file, async (found) => {
    const pairs = found.flatMap((one) => (one.type === 'pair' ? one.pair : []))
    await putMissing(view, pairs, async (operations) => space.writeMany(operations))
    keys += pairs.length
  })
  return { keys, found: others }
}

async function grant(
  space: Client,
  { id, ttl, remaining }: Extract<Newest, { type: 'lease' }>['lease'],
): Promise<void> {
  try {
    await space.grantLease(remaining === 0 ? ttl : remaining, { id, keepAlive: false })
  } catch (error) {
    // An earlier attempt to restore the file has already granted this lease.
    if (!(error instanceof SkeinError) || error.code !== 'lease-exists') throw error
  }
}

type RestoredRecord = Newest | UserOrRole

/** Calls `take` with one part of the file after another. After an error, the rest of the file is read, but not used. */
async function each(
  world: World,
  file: string,
  take: (found: readonly RestoredRecord[]) => Promise<void>,
): Promise<void> {
  const foundIn = ({ key, value }: BackupPair): RestoredRecord | undefined =>
    newestOf(key, value) ?? userOrRoleOf(key, value)
  await readPairs(world, file, async (pairs) => take(pairs.flatMap((pair) => foundIn(pair) ?? [])))
}

async function readPairs(
  world: World,
  file: string,
  take: (pairs: readonly BackupPair[]) => Promise<void>,
): Promise<void> {
  let problem: unknown
  const read = await new Promise<Result<unknown>>((done) =>
    readBackup(
      world,
      file,
      {
        onPairs(pairs, room) {
          if (problem !== undefined) return room()
          take(pairs)
            .catch((error: unknown) => (problem = error))
            .finally(room)
        },
      },
      done,
    ),
  )
  if (!read.ok) throw new SkeinError(read.error)
  if (problem !== undefined) throw problem
}
