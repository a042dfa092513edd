/**
 * Whether a server with an empty directory may take a target's archive. Such a server cannot prove that it is production
 * and not a copy of its settings, so the writer leaves two plain files, which `skein backup release` deletes.
 *
 *     archive-contested.json    the writer has refused a server, whose supervisor will retry until the writer restarts
 *     archive-deployment.json   the name of the deployment within which the writer hands over, and of the next one
 */
import { quote, refuse, text, utf8 } from '../../platform/base/index.ts'
import { refuseWriter } from './server-archive.ts'
import type { ArchiveSettings } from './settings.ts'
import type { ArchiveTarget, TargetFiles } from './target-files.ts'
import { settle } from './waits.ts'

const CONTESTED = 'archive-contested.json'
const DEPLOYMENT = 'archive-deployment.json'
/** Only 0.12.0 and earlier have reserved an archive without a name. */
const UNNAMED = ''

/** Undefined without `handOver`. Throws `invalid-request` if a copy of the settings could have the same name. */
export function deploymentOf(
  settings: ArchiveSettings,
  target: Pick<ArchiveTarget, 'location' | 'isOnlyDisk' | 'keepsReservation' | 'platformDeployment'>,
): string | undefined {
  const { handOver, deployment, lacksDeployment } = settings
  // Without a volume, the first deploy would work and the next be refused. A development machine needs no name.
  if (lacksDeployment === true && target.isOnlyDisk === true)
    refuse(
      'invalid-request',
      "backup.handOver is undefined, and this server has no volume. Set the variable that has the deployment's name",
      'If deploys never overlap, pass `handOver: false`.',
    )
  if (!handOver || target.keepsReservation === true) return undefined
  return (
    deployment ??
    target.platformDeployment ??
    refuse(
      'invalid-request',
      `backup.handOver is true, but no hosting platform gives this application a globally unique name, so staging could take over production. Name each deployment, as in \`handOver: process.env.DEPLOYMENT\` or --backup-deployment NAME. If the archive exists, first run: skein backup release ${target.location} --to NAME`,
      'The names of Cloud Run, Kubernetes, ECS and Heroku are missing, or unique only within a project.',
    )
  )
}

const jsonOf = (fields: object): Uint8Array => utf8(`${JSON.stringify(fields)}\n`)
const describe = (name: string): string =>
  name === UNNAMED ? 'an unnamed deployment' : `the deployment ${JSON.stringify(name)}`

const describeContested = (location: string): string =>
  `No empty server restores ${location} now. Give every copy, such as staging, a target of its own, and then run: skein backup release ${location}`

const isContested = async (files: TargetFiles): Promise<boolean> => (await files.getPlain(CONTESTED)) !== undefined

/** `next` may take the archive too. The writer that does so replaces `name`. */
type Reserved = { readonly name: string; readonly next?: unknown }

/** Undefined if the writer has no `handOver`. */
async function readReserved(files: TargetFiles): Promise<Reserved | undefined> {
  const stored = await files.getPlain(DEPLOYMENT)
  if (stored === undefined) return undefined
  try {
    const { name, next } = JSON.parse(text(stored)) as { readonly name: unknown; readonly next?: unknown }
    return { name: String(name), next }
  } catch {
    // Damage matches no deployment, and the writer's next start repairs it.
    return { name: text(stored) || '(empty)' }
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
    if (files.of.keepsReservation === true) return
    this.#change(async () => {
      if ((await readReserved(files))?.name !== name)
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
export async function requireAvailable(files: TargetFiles, own: string | undefined): Promise<void> {
  const { location } = files.of
  const [wasRefused, reserved] = await Promise.all([isContested(files), readReserved(files)])
  if (wasRefused)
    refuseWriter(
      'data-in-use',
      `this directory is empty, and the writer of the archive has refused such a server before. ${describeContested(location)}`,
      'That server may be a copy that keeps trying, and would replace production at its next restart.',
    )
  if (reserved === undefined || (own !== undefined && (own === reserved.name || own === reserved.next))) return
  const self = own === undefined ? 'has no `handOver`' : `is of ${describe(own)}`
  const command = `skein backup release ${location}${own === undefined ? '' : ` --to ${quote(own)}`}`
  refuse(
    'data-mismatch',
    `${location} has the archive of ${describe(reserved.name)}, and this server ${self}. A copy, such as staging, needs a target of its own. To move the store here, run: ${command}`,
    "A deployment's name is the value of `backup.handOver`, or else the platform's name for the application.",
  )
}

/** Lets one other deployment take the archive. Until it does, the present one can still restart and deploy. */
export async function releaseTo(files: TargetFiles, next: string): Promise<void> {
  const { name = next } = (await readReserved(files)) ?? {}
  await files.putPlain(DEPLOYMENT, jsonOf({ name, next }))
  await files.delete(CONTESTED)
}

/** Lets the next empty server take the archive. */
export async function release(files: TargetFiles): Promise<void> {
  await Promise.all([CONTESTED, DEPLOYMENT].map(async (name) => files.delete(name)))
}
