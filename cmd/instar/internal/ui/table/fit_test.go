package table

import (
	"strings"
	"testing"
)

func TestTableFitsTheTerminal(t *testing.T) {
	rows := New("NAME", "STATE", "ADDRESS", "NOTE")
	rows.Row("shop-a", "healthy", "10.0.0.1:80", "")
	rows.Row("shop-b", "failed", "", "cannot reach the database")
	for columns, want := range map[int]string{
		55: "NAME    STATE    ADDRESS      NOTE\nshop-a  healthy  10.0.0.1:80\n" +
			"shop-b  failed                cannot reach the database\n",
		24: "NAME    STATE\nshop-a  healthy\n  address: 10.0.0.1:80\nshop-b  failed\n  note: cannot reach the\n  database\n",
	} {
		var got strings.Builder
		if err := rows.Write(&got, Style{Columns: columns}); err != nil || got.String() != want {
			t.Errorf("%d columns: %v\n%s", columns, err, &got)
		}
	}
}
