import js from "@eslint/js";

const markupSinks = ["innerHTML", "outerHTML", "insertAdjacentHTML"];

export default [
  js.configs.recommended,
  {
    rules: {
      eqeqeq: "error",
      "prefer-const": "error",
      // tsc checks names, and knows the browser's globals.
      "no-undef": "off",
      "no-restricted-properties": [
        "error",
        ...markupSinks.map((property) => ({ property, message: "Keys and values must stay text." })),
      ],
    },
  },
];
