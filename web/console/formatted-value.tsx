/** Shows a value as text, JSON or hex, truncated at first because a megabyte on one line would freeze the browser. */
import type { JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { formatSize } from '../../src/ops/health/index.ts'
import { text } from '../../src/platform/base/index.ts'
import { type Format, formatsOf, hexRows, prettyPrintJson } from './format.ts'
import { escapeLines } from './escape.ts'

const FIRST_BYTES = 64 * 1024

export function Formatted({ bytes }: { readonly bytes: Uint8Array }): JSX.Element {
  const formats = useMemo(() => formatsOf(bytes), [bytes])
  const [chosen, setChosen] = useState<Format>()
  const [isWhole, setWhole] = useState(false)
  const format = chosen !== undefined && formats.includes(chosen) ? chosen : (formats[0] ?? 'hex')
  const whole = useMemo(
    () => written(format, format === 'hex' && !isWhole ? bytes.subarray(0, FIRST_BYTES) : bytes),
    [bytes, format, isWhole],
  )
  if (bytes.length === 0) return <p class="dim">The value is empty.</p>
  const isLong = bytes.length > FIRST_BYTES && !isWhole
  return (
    <>
      <div class="formats" role="group" aria-label="Format">
        {formats.map((one) => (
          <button key={one} type="button" aria-pressed={one === format} onClick={() => setChosen(one)}>
            {one}
          </button>
        ))}
      </div>
      <pre tabIndex={0} aria-label="Value">
        {isLong ? whole.slice(0, FIRST_BYTES) : whole}
      </pre>
      {isLong && (
        <button type="button" class="more" onClick={() => setWhole(true)}>
          Show all {formatSize(bytes.length)}
        </button>
      )}
    </>
  )
}

function written(format: Format, bytes: Uint8Array): string {
  if (format === 'hex') return hexRows(bytes)
  const read = text(bytes)
  return escapeLines(format === 'JSON' ? prettyPrintJson(read) : read)
}
