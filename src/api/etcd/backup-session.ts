/** The server's side of a backup session (protocol/wire/backup-session.ts), until the client asks for the backup. */
import { EMPTY, failure, type Failure } from '../../platform/base/index.ts'
import type { Backup, Requests } from '../../cluster/member/index.ts'
import { SNAPSHOT_RESPONSE } from '../../protocol/etcd/index.ts'
import { BACKUP_STEP } from '../../protocol/wire/index.ts'

export type SessionStream = {
  readonly respond: (message: Uint8Array) => void
  /** Fails the stream, which closes the session. */
  readonly refuse: (reason: Failure) => void
  /** Streams the backup, and closes it afterwards. */
  readonly send: (backup: Backup) => void
}

const OUT_OF_ORDER = failure('invalid-request', 'the step of the backup session is unknown, or out of order')

export class BackupSession {
  readonly #requests: Pick<Requests, 'captureBackup' | 'holdWrites'>
  readonly #stream: SessionStream
  /** While `busy`, a `capture` or `hold` has no response yet. */
  #state: 'idle' | 'busy' | 'closed' = 'idle'
  #captured: Backup | undefined
  #release: (() => void) | undefined

  constructor(requests: Pick<Requests, 'captureBackup' | 'holdWrites'>, stream: SessionStream) {
    this.#requests = requests
    this.#stream = stream
  }

  onStep(step: number): void {
    if (this.#state === 'closed' || step === BACKUP_STEP.keepAlive) return
    if (step === BACKUP_STEP.release) return this.#endHold()
    if (this.#state === 'busy') return this.#stream.refuse(OUT_OF_ORDER)
    if (step === BACKUP_STEP.capture) return this.#capture()
    if (step === BACKUP_STEP.hold) return this.#hold()
    const captured = this.#captured
    if (step !== BACKUP_STEP.send || captured === undefined) return this.#stream.refuse(OUT_OF_ORDER)
    this.#captured = undefined
    this.close()
    return this.#stream.send(captured)
  }

  close(): void {
    this.#state = 'closed'
    this.#endHold()
    this.#dropBackup()
  }

  #capture(): void {
    this.#state = 'busy'
    this.#dropBackup()
    this.#requests.captureBackup((opened) => {
      if (this.#state === 'closed') return opened.ok ? opened.value.backup.close() : undefined
      if (!opened.ok) return this.#stream.refuse(opened.error)
      this.#captured = opened.value.backup
      return this.#respond(opened.value.revision)
    })
  }

  #hold(): void {
    this.#state = 'busy'
    this.#endHold()
    this.#requests.holdWrites((held) => {
      if (this.#state === 'closed') return held.ok ? held.value() : undefined
      // Without the hold the client may still find the space unchanged.
      if (held.ok) this.#release = held.value
      return this.#respond(0)
    })
  }

  #respond(revision: number): void {
    this.#state = 'idle'
    this.#stream.respond(SNAPSHOT_RESPONSE.encode({ remainingBytes: revision, blob: EMPTY }))
  }

  #endHold(): void {
    this.#release?.()
    this.#release = undefined
  }

  #dropBackup(): void {
    this.#captured?.close()
    this.#captured = undefined
  }
}
