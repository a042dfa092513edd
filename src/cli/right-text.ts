/** Formats a permission for a sentence: `readwrite` becomes `read and write`. */
export const inWords = (right: string): string => (right === 'readwrite' ? 'read and write' : right)
