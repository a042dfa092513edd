/** Uploads local files into a bucket's folder, each with one PUT to a presigned URL that is bound to this page's origin. */
import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { formatSize } from '../../src/ops/health/index.ts'
import { HOME } from './cluster.ts'
import { Names } from './deleted-objects.tsx'
import { ErrorMessage } from './error-message.tsx'
import { escapeText } from './escape.ts'
import { type FolderPlace, uploadUrl } from './object-listing.ts'
import { usePage } from './page.tsx'
import { count } from './units.ts'

/** S3's limit for a single PUT. */
const MAX_BYTES = 5 * 1024 ** 3

type Progress = { readonly text: string; readonly fraction?: number }

/** `onDone` is called after each object. */
export function Upload({ bucket, folder, onDone }: FolderPlace & { readonly onDone: () => void }): JSX.Element {
  const { cluster, ask } = usePage()
  const picker = useRef<HTMLInputElement>(null)
  const running = useRef<AbortController | undefined>(undefined)
  const [progress, setProgress] = useState<Progress>()
  const [problem, setProblem] = useState<unknown>()
  // Otherwise the upload would continue unseen after the user has left the folder.
  useEffect(() => () => running.current?.abort(), [])

  const upload = async (files: readonly File[], signal: AbortSignal): Promise<number> => {
    const large = files.find(({ size }) => size > MAX_BYTES)
    if (large !== undefined)
      throw new Error(`${large.name} exceeds ${formatSize(MAX_BYTES)}: upload it with skein object put`)
    const existing = new Set<string>()
    for (const { name } of files) {
      const { entries } = await cluster
        .client(HOME)
        .buckets.listObjects(bucket, { prefix: folder + name, limit: 1, signal })
      if (entries[0]?.key === folder + name) existing.add(name)
    }
    const action = `Overwrite ${count(existing.size, 'object')}`
    if (existing.size > 0 && !(await ask({ title: `${action}?`, action, detail: <Names of={[...existing]} /> })))
      return 0
    for (const [i, file] of files.entries()) {
      const text = `Uploading ${escapeText(file.name)} (${i + 1} of ${files.length})`
      setProgress({ text, fraction: 0 })
      const url = await uploadUrl(cluster, bucket, folder + file.name)
      await put(url, file, existing.has(file.name), signal, (fraction) => setProgress({ text, fraction }))
      onDone()
    }
    return files.length
  }
  const begin = async (files: readonly File[]): Promise<void> => {
    running.current = new AbortController()
    const { signal } = running.current
    setProblem(undefined)
    setProgress({ text: 'Preparing the upload', fraction: 0 })
    try {
      setProgress({ text: `Uploaded ${count(await upload(files, signal), 'object')}.` })
    } catch (error) {
      setProgress(signal.aborted ? { text: 'The upload was cancelled.' } : undefined)
      if (!signal.aborted) setProblem(error)
    }
  }
  const isBusy = progress?.fraction !== undefined
  return (
    <>
      <input
        ref={picker}
        type="file"
        multiple
        hidden
        onChange={({ currentTarget }) => {
          void begin([...(currentTarget.files ?? [])])
          // Otherwise choosing the same file again would not be a change.
          currentTarget.value = ''
        }}
      />
      <button
        type="button"
        class={isBusy ? undefined : 'primary'}
        onClick={() => (isBusy ? running.current?.abort() : picker.current?.click())}
      >
        {isBusy ? 'Cancel upload' : 'Upload'}
      </button>
      <div class="upload">
        <span role="status">{progress?.text}</span>
        {isBusy && <progress aria-label="Upload" value={progress.fraction} />}
        {problem !== undefined && <ErrorMessage why={problem} />}
      </div>
    </>
  )
}

/** Uses XMLHttpRequest, because `fetch` reports no upload progress. */
async function put(
  url: string,
  file: File,
  mayOverwrite: boolean,
  signal: AbortSignal,
  onProgress: (fraction: number) => void,
): Promise<void> {
  signal.throwIfAborted()
  const request = new XMLHttpRequest()
  request.open('PUT', url)
  // Another client may have created the object since the check.
  if (!mayOverwrite) request.setRequestHeader('if-none-match', '*')
  request.upload.addEventListener('progress', ({ loaded, total }) => onProgress(loaded / (total || 1)))
  signal.addEventListener('abort', () => request.abort())
  await new Promise((resolve) => {
    request.addEventListener('loadend', resolve)
    request.send(file)
  })
  // A proxy's sign-in page has the status 200 too.
  if (request.status === 200 && request.getResponseHeader('x-amz-request-id') !== null) return
  if (request.status === 200) throw new Error(`the upload of ${file.name} failed: the response is not from Skein`)
  if (request.status === 0) throw new Error(`the connection was lost during the upload of ${file.name}`)
  const why =
    request.status === 412
      ? 'another client has just created an object with this key'
      : (/<Message>([^<]*)/.exec(request.responseText)?.[1] ?? `HTTP status ${request.status}`)
  throw new Error(`the upload of ${file.name} failed: ${why}`)
}
