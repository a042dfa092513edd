/** A search and a few texts, for checkers that must know the matches without the product's tokeniser. */

export const SEARCHED = 'CAFE refu'

/** Whether each matches `SEARCHED`. */
const MATCHES: Readonly<Record<string, boolean>> = {
  'Café refund': true,
  'refused, cafe': true,
  'cafes refund': false,
  café: false,
}

export const TEXTS: readonly string[] = Object.keys(MATCHES)

export const matchesSearch = (text: string | undefined): boolean => MATCHES[text ?? ''] === true
