/**
 * Receives a restored object's content as one blob. The blob is listed as garbage at once, and the restore's pin
 * protects it until the object references it (`restore-object.ts`).
 */
import { EMPTY, failure, fromLatin1, type Failure } from '../../../platform/base/index.ts'
import { encodeBlobList, exists, pinKey, putOp } from '../../metadata/index.ts'
import type { BlobUpload, WrittenBlob } from '../../../storage/blobs/index.ts'
import { toStatus } from '../../../api/etcd/index.ts'
import { GRPC_STATUS } from '../../../protocol/http/index.ts'
import type { StreamHandler } from '../../../api/listener/index.ts'
import { OBJECT_BLOB, type ObjectBlob } from '../../../protocol/wire/index.ts'
import { failureOf } from '../admin-handlers.ts'
import { commitBlobOps } from '../write-unversioned.ts'
import type { BackupRpcContext } from './context.ts'
import { PIN_EXPIRED, isRandomId } from './pins.ts'
import { writtenPrefix } from './restore-object.ts'

const TIMEOUT_MS = 15_000

export const restoreBlobHandler =
  ({ world, store, blobs }: Pick<BackupRpcContext, 'world' | 'store' | 'blobs'>): StreamHandler =>
  (call) => {
    let name: ObjectBlob | undefined
    let upload: BlobUpload | undefined
    let isFinished = false
    /** The number of data messages from the restoring client that are not yet acknowledged. */
    let unacked = 0
    const fail = (reason: Failure): void => {
      if (isFinished) return
      isFinished = true
      upload?.drop()
      call.finish(toStatus(reason))
    }
    const acknowledge = (): void => {
      for (; unacked > 0; unacked--) call.send(EMPTY)
    }
    const begin = (message: Uint8Array): void => {
      const header = OBJECT_BLOB.decode(message)
      if (!header.ok) return fail(header.error)
      if (!isRandomId(header.value.hold) || !isRandomId(header.value.file)) return fail(UNNAMED)
      name = header.value
      upload = blobs.begin({ onRoom: acknowledge, onFailure: fail })
      return undefined
    }
    /** Commits the blob. If its placement group moved during the write, re-replicates it and retries. */
    const commitBlob = (blob: WrittenBlob, under: ObjectBlob): void => {
      const blobCommit = commitBlobOps(blob)
      const listed = putOp(fromLatin1(writtenPrefix(under) + blob.id), encodeBlobList({ blobs: [blob] }))
      const request = {
        compare: [exists(pinKey(under.hold)), ...blobCommit.compare],
        success: [...blobCommit.success, listed],
        failure: [],
      }
      store.commit(request, { untilMs: world.clock.monotonicMs() + TIMEOUT_MS }, (result) => {
        if (!result.ok) {
          blobs.abandon(blob)
          return fail(failureOf(result.error))
        }
        if (!result.value.succeeded)
          return blobs.ensureReplicated(blob, (again) =>
            again === undefined ? fail(PIN_EXPIRED) : commitBlob(again, under),
          )
        if (isFinished) return undefined
        isFinished = true
        call.send(encodeBlobList({ blobs: [blob] }))
        return call.finish({ code: GRPC_STATUS.ok, message: '' })
      })
    }
    return {
      onMessage(message) {
        if (isFinished) return undefined
        if (upload === undefined) return begin(message)
        unacked++
        return upload.write(message) ? acknowledge() : undefined
      },
      onHalfClose() {
        const under = name
        if (isFinished) return undefined
        if (upload === undefined || under === undefined) return fail(UNNAMED)
        return upload.finish((blob) => commitBlob(blob, under))
      },
      onWritable() {},
      onCancel() {
        isFinished = true
        upload?.drop()
      },
    }
  }

const UNNAMED = failure('invalid-request', 'the first message of a blob restore must name a backup pin and a blob')
