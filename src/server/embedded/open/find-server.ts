/** Links a process to its directory's server, and starts that server if no other process does. */
import { failure, SkeinError, type Result } from '../../../platform/base/index.ts'
import { parseAddress, type Address, type SharedDirectory } from '../../../platform/world/index.ts'
import { startError, type Runtime } from '../runtime.ts'
import { waitFor, type Obstacle } from '../waiting.ts'
import type { OpenHost } from './host.ts'
import { localLink, remoteLink, type Link, type LinkRequest } from './links.ts'
import type { ResolvedOpenOptions } from './options.ts'

export const NO_SERVER: Obstacle = {
  why: 'the server of the data directory is starting',
  hint: 'Wait longer. A server that joins a cluster needs its quorum.',
}
/** How long a process that has not called `start` leaves the takeover to one that has, which may be paused. */
const STANDBY_LEAD_MS = 3_000
/** A killed process releases its claim and the directory lock one after the other. */
const LOCK_LAG_MS = 300
/** No event reports that another process's server has started. That can take minutes. */
const POLL = { firstMs: 20, longestMs: 250 } as const

/** Creates the data directory, unless a build runs or would delete it. Undefined if it is not shared. */
export async function prepareDirectory(
  host: OpenHost,
  options: ResolvedOpenOptions,
): Promise<SharedDirectory | undefined> {
  const { dataDirectory, backup } = options.server
  const build = host.runningBuild()
  if (build !== undefined)
    throw new SkeinError({
      ...failure(
        'invalid-request',
        `Skein opens no store during ${build}. Render this page or route at request time: \`await connection()\` in Next.js, or turn off its prerendering`,
      ),
      hint: "Move requests from a module's top level into `skein.onStart`.",
    })
  return waitFor(host.runtime, 'creating the data directory', {}, async ({ world: { disk } }) => {
    await host.checkPlace(dataDirectory, backup === false ? undefined : backup?.to, options.allowEphemeral)
    const place = await host.placeOf(dataDirectory)
    const created = await new Promise<Result<void>>((done) => disk.makeDirectory(dataDirectory, done))
    if (!created.ok) throw startError(created.error)
    return options.singleProcess ? undefined : host.openSharedDirectory?.(dataDirectory, place)
  })
}

export async function findServer(directory: SharedDirectory | undefined, request: LinkRequest): Promise<Link> {
  if (directory === undefined) return localLink(request)
  const { isStandby } = request
  return waitFor(request.runtime, 'opening the store', { signal: request.signal }, async (wait) => {
    const { clock } = wait.world
    const beganMs = clock.monotonicMs()
    let firstClaimMs: number | undefined
    const pauseMs = (): number => Math.min(POLL.firstMs + (clock.monotonicMs() - beganMs) / 20, POLL.longestMs)
    for (; ; await wait.pause(NO_SERVER, pauseMs())) {
      const remote = await remoteLink(request, directory)
      if (remote !== undefined) return remote
      const isPatient = !isStandby() && clock.monotonicMs() - beganMs < STANDBY_LEAD_MS
      if (isPatient && (await directory.hasStandby())) continue
      const releaseClaim = await directory.claim(isStandby())
      if (releaseClaim === undefined) continue
      firstClaimMs ??= clock.monotonicMs()
      let withdraw: (() => void) | undefined
      const release = (): void => {
        withdraw?.()
        releaseClaim()
      }
      try {
        if (request.isGuest) withdraw = await directory.offerServer(request.onYieldRequest)
        return await localLink(request, { sockets: directory.sockets, release })
      } catch (error) {
        release()
        if (!(error instanceof SkeinError) || error.code !== 'data-in-use') throw error
        if (error.details?.['isArchive'] === true) throw error
        if (clock.monotonicMs() - firstClaimMs > LOCK_LAG_MS) throw unshared(error)
      }
    }
  })
}

/** A new version with another port must fail while the old one still serves, and not at its takeover. */
export async function checkPort(runtime: Runtime, listen: Address, link: Link): Promise<void> {
  const port = parseAddress(listen)?.port
  if (port === 0 || port === parseAddress(link.address)?.port) return
  // Not by binding it, which the other processes of that version would take for a conflict.
  const isTaken = await waitFor(
    runtime,
    'checking the port',
    {},
    async ({ world: { network } }) =>
      new Promise<boolean>((done) =>
        network.dial(listen, { timeoutMs: 1_000 }, ({ ok }) => {
          done(ok)
        }),
      ),
  )
  const isSameServer = (await link.condition()) !== undefined
  if (isTaken && isSameServer)
    throw startError(
      failure('address-in-use', `cannot listen on ${listen} after a takeover: the address is already in use`),
    )
}

function unshared({ message, details }: SkeinError): SkeinError {
  return new SkeinError({
    ...failure('data-in-use', `${message}, which does not share it: stop that first`, details),
    hint: 'Stop that process first. Only `Skein.open` without `singleProcess` shares a directory.',
  })
}
