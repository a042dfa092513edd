/**
 * Whether a server with an empty directory may take a target's archive. Such a server cannot prove that it is production
 * and not a copy of its settings, so the writer leaves two plain files, which `skein backup release` deletes.
 *
 *     archive-contested.json    the writer has refused a server, whose supervisor will retry until the writer restarts
 *     archive-deployment.json   the name of the deployment within which the writer hands over
 */
import { refuse, text, utf8 } from '../../platform/base/index.ts'
import { refuseWriter } from './server-archive.ts'
import type { ArchiveSettings } from './settings.ts'
import type { ArchiveTarget, TargetFiles } from './target-files.ts'
import { settle } from './waits.ts'

const CONTESTED = 'archive-contested.json'
const DEPLOYMENT = 'archive-deployment.json'
const UNNAMED = ''

/** Undefined without `handOver`. */
export function deploymentOf({ handOver, deployment }: ArchiveSettings, target: ArchiveTarget): string | undefined {
  return handOver ? (deployment ?? target.platformDeployment ?? UNNAMED) : undefined
}

const jsonOf = (fields: object): Uint8Array => utf8(`${JSON.stringify(fields)}\n`)
const describe = (name: string): string =>
  name === UNNAMED ? 'an unnamed deployment' : `the deployment ${JSON.stringify(name)}`

const describeContested = (location: string): string =>
  `No empty server restores ${location} now. Give every copy, such as staging, a target of its own, and then run: skein backup release ${location}`

const isContested = async (files: TargetFiles): Promise<boolean> => (await files.getPlain(CONTESTED)) !== undefined

/** Undefined if the writer has no `handOver`, and empty if its deployment has no name. */
export async function readDeployment(files: TargetFiles): Promise<string | undefined> {
  const stored = await files.getPlain(DEPLOYMENT)
  if (stored === undefined) return undefined
  try {
    return String((JSON.parse(text(stored)) as { readonly name: unknown }).name)
  } catch {
    // Damage matches no deployment, and the writer's next start repairs it.
    return text(stored) || '(empty)'
  }
}

/** The writer's side. It works beside the records, because a requester takes a writer that is slow to answer for dead. */
export class Reservation {
  readonly #files: TargetFiles
  readonly #attempt: (work: Promise<void>) => Promise<unknown>
  readonly #warn: (message: string) => void
  #saved: Promise<unknown> = Promise.resolve()
  #isRefusing = false

  /** `attempt` absorbs the failures of the target. */
  constructor(files: TargetFiles, attempt: (work: Promise<void>) => Promise<unknown>, warn: (message: string) => void) {
    this.#files = files
    this.#attempt = attempt
    this.#warn = warn
  }

  /** The archive must not be closed before this resolves. */
  get saved(): Promise<unknown> {
    return this.#saved
  }

  /** Call it once this process owns the archive. */
  renew(name: string | undefined): void {
    const files = this.#files
    this.#change(async () => {
      if ((await readDeployment(files)) !== name)
        await (name === undefined ? files.delete(DEPLOYMENT) : files.putPlain(DEPLOYMENT, jsonOf({ name })))
      if (await isContested(files)) this.#warnOfCopy()
    })
  }

  /** A writer that wakes from a pause also refuses the server that has replaced it, so this awaits `onConfirmed`. */
  onRefusal(): void {
    this.#isRefusing = true
  }

  /** Call it whenever the target shows that this process still owns the archive. */
  onConfirmed(): void {
    if (!this.#isRefusing) return
    this.#isRefusing = false
    this.#change(async () => {
      await this.#files.putPlain(CONTESTED, jsonOf({ atMs: this.#files.world.clock.wallMs() }))
      this.#warnOfCopy()
    })
  }

  #warnOfCopy(): void {
    this.#warn(`a copy has asked for this archive. ${describeContested(this.#files.of.location)}`)
  }

  #change(work: () => Promise<void>): void {
    this.#saved = this.#saved.then(async () => this.#attempt(work()))
    settle(this.#files.world, this.#saved, () => undefined)
  }
}

/** Throws unless an empty server of this deployment may ask for the archive. */
export async function requireAvailable(files: TargetFiles, own: string = UNNAMED): Promise<void> {
  const { location } = files.of
  const [wasRefused, owner] = await Promise.all([isContested(files), readDeployment(files)])
  if (wasRefused)
    refuseWriter(
      'data-in-use',
      `this directory is empty, and the writer of the archive has refused such a server before. ${describeContested(location)}`,
      'That server may be a copy that keeps trying, and would replace production at its next restart.',
    )
  if (owner !== undefined && owner !== own)
    refuse(
      'data-mismatch',
      `${location} has the archive of ${describe(owner)}, and this server is of ${describe(own)}. A copy, such as staging, needs a target of its own. To move the store here, run: skein backup release ${location}`,
      "A deployment's name is the value of `backup.handOver`, or else the platform's name for the application.",
    )
}

/** Lets the next empty server take the archive. */
export async function release(files: TargetFiles): Promise<void> {
  await Promise.all([CONTESTED, DEPLOYMENT].map(async (name) => files.delete(name)))
}
