module dtt

go 1.27
