/**
 * `skein notary run` runs the notary (a signed Merkle log of a space's changes) in the foreground. It keeps
 * serving proofs while the cluster is unreachable, and after the log is closed because the history diverged.
 */
import { randomBytes } from 'node:crypto'
import type { AddressInfo } from 'node:net'
import { hostname } from 'node:os'
import { setTimeout } from 'node:timers/promises'
import { SkeinError } from '../../platform/base/index.ts'
import type { Journal, TreeMetadata } from '../../ops/notary/index.ts'
import { beginTree, follow, oldestRevision, openJournal, promisify, readTreeMetadata } from '../../ops/notary/index.ts'
import { keyText } from '../../ops/proof/index.ts'
import { formatAddress, parseAddress, type DirectoryLock, type World } from '../../platform/world/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { spaceName, withSpace } from '../client-session.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { ignoreSecret, listenForStop } from '../../ops/node/index.ts'
import { createNotaryApi, type NotaryApi } from './http-api.ts'
import { makeKey, readSignature } from './key.ts'
import { DEFAULT_LISTEN } from './defaults.ts'

/** Retry delays for watching the cluster: short for transient errors, long for the others. */
const RETRY_MS = 1_000
const LONG_RETRY_MS = 10_000

export async function runNotary(parsed: Parsed, output: Output): Promise<number> {
  const directory = parsed.text('dir') ?? usage('name the directory of the notary’s tree: --dir DIR')
  const listen = parsed.text('listen') ?? DEFAULT_LISTEN
  if (parseAddress(listen) === undefined) usage(`--listen takes HOST:PORT, not ${JSON.stringify(listen)}`)
  const world = openNodeWorld({
    onFail(violation) {
      throw violation
    },
  })
  const { disk } = world
  await promisify<void>((done) => disk.makeDirectory(directory, done))
  const lock = await promisify<DirectoryLock>((done) => disk.lock(directory, done)).catch((error: unknown) =>
    error instanceof SkeinError && error.code === 'data-in-use'
      ? refuse('data-in-use', error.message, 'Stop that process, or choose another --dir.')
      : Promise.reject(error),
  )
  try {
    const note = (await readTreeMetadata(disk, directory)) ?? (await begin(world, directory, parsed))
    const space = spaceName(parsed) ?? 'default'
    if (note.space !== space)
      refuse('data-mismatch', `${directory} has the tree of the space ${note.space}, and not of ${space}`, OTHER_SPACE)
    const signer = await readSignature(disk, directory, note.origin)
    ignoreSecret(`${directory}/key.pem`)
    const journal = await openJournal(disk, directory, note, signer)
    const api = createNotaryApi(journal, keyText(signer.key))
    const address = await listening(api, listen)
    if (output.json) output.object({ event: 'ready', url: `http://${address}`, key: keyText(signer.key) })
    else {
      output.print(`ready: the notary of the space ${space} answers at http://${address}`)
      output.print(`its key, which readers need: ${keyText(signer.key)}`)
    }
    return await untilStopped({ parsed, output, world, journal, api })
  } finally {
    lock.release()
    world.stop()
  }
}

const OTHER_SPACE = 'Give --space its name, or choose another directory.'

/** Starts a new Merkle tree, with a new signing key, at `--rev` or at the space's oldest uncompacted revision. */
async function begin({ disk }: World, directory: string, parsed: Parsed): Promise<TreeMetadata> {
  const name = parsed.text('name') ?? hostname()
  if (!/^[^\s+\p{Cc}]{1,200}$/u.test(name))
    usage(`--name must have 1 to 200 characters, without spaces and plus signs, not ${JSON.stringify(name)}`)
  const space = spaceName(parsed) ?? 'default'
  let firstRevision = parsed.number('rev', 1, Number.MAX_SAFE_INTEGER)
  await withSpace(
    parsed,
    async (client) => {
      const oldest = await oldestRevision(client)
      firstRevision ??= oldest
      if (firstRevision < oldest)
        refuse(
          'compacted',
          `the changes before revision ${oldest} are compacted, so --rev ${firstRevision} is too early`,
        )
      return EXIT.ok
    },
    {
      available: async () =>
        refuse('space-kind', `${space} is an available space, whose changes have no order that a tree could keep`),
      sharded: async () =>
        refuse('space-kind', `${space} is a sharded space, whose shards have no common order that a tree could keep`),
    },
  )
  const treeId = `${encodeURIComponent(space)}/${firstRevision}-${randomBytes(8).toString('hex')}`
  const note: TreeMetadata = { format: 1, origin: `${name}/${treeId}`, space, first: firstRevision ?? 1 }
  await makeKey(disk, directory)
  await beginTree(disk, directory, note, await readSignature(disk, directory, note.origin))
  return note
}

async function listening({ server }: NotaryApi, listen: string): Promise<string> {
  const { host, port } = parseAddress(listen) as { host: string; port: number }
  return new Promise((resolve, reject) => {
    server.once('error', (error: NodeJS.ErrnoException) => {
      const isTaken = error.code === 'EADDRINUSE'
      const reason = `the notary cannot listen at ${listen}: ${error.message}`
      reject(
        refusal(() =>
          refuse(isTaken ? 'address-in-use' : 'invalid-request', reason, 'Choose another --listen HOST:PORT.'),
        ),
      )
    })
    server.listen({ port, host, exclusive: true }, () => {
      const { address, port: taken } = server.address() as AddressInfo
      resolve(formatAddress(address, taken))
    })
  })
}

function refusal(refusing: () => never): unknown {
  try {
    return refusing()
  } catch (error) {
    return error
  }
}

type Running = {
  readonly parsed: Parsed
  readonly output: Output
  readonly world: World
  readonly journal: Journal
  readonly api: NotaryApi
}

/** Signs the space's changes until a stop signal. Exits with 1 if the log was closed because the history diverged. */
async function untilStopped(running: Running): Promise<number> {
  const { journal, api } = running
  const stop = new AbortController()
  const signals = listenForStop()
  void signals.requested.then(() => stop.abort())
  try {
    await followWithRetries(running, stop.signal)
    await signals.requested
    return journal.note.ended === undefined ? EXIT.ok : EXIT.refused
  } finally {
    signals.release()
    api.server.close()
    api.server.closeAllConnections()
    await journal.close()
  }
}

/**
 * Watches the space and signs its changes, retrying on errors, until `signal` aborts or the history diverges from the
 * log.
 */
async function followWithRetries({ parsed, output, world, journal, api }: Running, signal: AbortSignal): Promise<void> {
  let lastReported = ''
  const report = (reason: string): void => {
    if (reason === lastReported) return
    lastReported = reason
    if (output.json) output.object({ event: 'trouble', why: reason })
    else output.progress(`skein notary: ${reason}`)
  }
  const onSigned = (): void => {
    lastReported = ''
    api.onSigned()
  }
  const onDiskFull = (isFull: boolean): void =>
    report(isFull ? 'the disk is full: new changes wait to be signed until there is space' : 'the disk has space again')
  while (!signal.aborted) {
    try {
      await withSpace(parsed, async (client) => {
        await follow({ client, journal, clock: world.clock, signal, onSigned, onDiskFull })
        return EXIT.ok
      })
    } catch (error) {
      if (journal.failed || !(error instanceof SkeinError) || error.code === 'usage') throw error
      // Only a restart brings a new password, and meanwhile the changes to sign would be compacted.
      if (error.code === 'authentication-failed') throw error
      report(error.message)
      if (error.code === 'history-changed') return api.onSigned()
      const isChanged = error.retryable || error.code === 'wrong-cluster'
      await setTimeout(isChanged ? RETRY_MS : LONG_RETRY_MS, undefined, { signal }).catch(() => undefined)
    }
  }
}
